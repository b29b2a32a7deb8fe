/** Compiles the Node programs into `dist/package`, and bundles the Worker into `dist/worker`. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { OPTIONAL_VERIFIERS } from "../cli/worker/optional-verifiers.ts";
import { buildPrograms } from "./build-programs.ts";
import { ROOT } from "./packing.ts";

/**
 * The Worker's type declarations. They avoid Cloudflare's types, which would conflict with Node's types in
 * the user's project.
 */
const WORKER_TYPES = `type Entry = new (context: unknown, env: unknown) => { fetch(request: Request): Promise<Response> };
/** The Durable Object class of a replica. */
export declare const Replica: Entry;
/** Lets hosts reach the replicas of a Worker while these move to them. */
export declare const PeerEntrance: Entry;
declare const router: { fetch(request: Request, env: unknown, context: unknown): Promise<Response> };
export default router;
`;

process.chdir(ROOT);
await buildPrograms(join(ROOT, "dist"), "npx troika");
writeFileSync("dist/worker/worker.d.ts", WORKER_TYPES);
for (const name of OPTIONAL_VERIFIERS) writeFileSync(`dist/worker/${name}.d.ts`, "export {};\n");

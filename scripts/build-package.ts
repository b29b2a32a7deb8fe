/** Writes `dist/package`, the programs for Node as JavaScript, and `dist/worker`, the bundled Worker. */
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { buildHostWorker } from "../cli/worker/build-worker.ts";
import { SWITCHES } from "../cli/worker/switches.ts";
import { buildDashboard } from "../src/dashboard/build.ts";
import { notices } from "./notices.ts";
import { compile, ROOT } from "./packing.ts";

/** Cloudflare's types are left out, because they clash with those of Node in the user's project. */
const WORKER_TYPES = `type Entry = new (context: unknown, env: unknown) => { fetch(request: Request): Promise<Response> };
/** The Durable Object class of a replica. */
export declare const Replica: Entry;
/** Lets hosts reach the replicas of a Worker while these move to them. */
export declare const PeerEntrance: Entry;
declare const router: { fetch(request: Request, env: unknown, context: unknown): Promise<Response> };
export default router;
`;

process.chdir(ROOT);
// A wrangler.toml without a [build] section needs the dashboard to be built already.
await buildDashboard();

rmSync("dist/package", { recursive: true, force: true });
compile("dist/package");
await buildHostWorker(process.cwd(), join(process.cwd(), "dist/worker"));
// The dashboard shows commands.
writeFileSync(
  "dist/worker/worker.js",
  readFileSync("dist/worker/worker.js", "utf8").replaceAll("npm run troika -- ", "npx troika "),
);
writeFileSync("dist/worker/worker.d.ts", WORKER_TYPES);
for (const name of SWITCHES) writeFileSync(`dist/worker/${name}.d.ts`, "export {};\n");
writeFileSync("dist/worker/NOTICES.txt", notices());

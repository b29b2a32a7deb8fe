/** Writes `dist/package`, the programs for Node as JavaScript, and `dist/worker`, the bundled Worker. */
import { execFileSync } from "node:child_process";
import { cpSync, existsSync, globSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { buildWorker, HOST_WORKER } from "../cli/hosts/build-worker.ts";
import { buildDashboard } from "../src/dashboard/build.ts";

const TSC = "node_modules/typescript/bin/tsc";
/** Read by their paths, so the compiler does not copy them. */
const ASSETS = "src/**/*.wasm";

/** Cloudflare's types are left out, because they clash with those of Node in the user's project. */
const WORKER_TYPES = `type Entry = new (context: unknown, env: unknown) => { fetch(request: Request): Promise<Response> };
/** The Durable Object class of a replica. */
export declare const Replica: Entry;
/** Lets hosts reach the replicas of a Worker while these move to them. */
export declare const PeerEntrance: Entry;
declare const router: { fetch(request: Request, env: unknown, context: unknown): Promise<Response> };
export default router;
`;

/** For packages that have no licence file. */
const CREDITS: Readonly<Record<string, string>> = {
  "mcl-wasm":
    "Contains mcl. Copyright (c) 2015 MITSUNARI Shigeo. All rights reserved.\n" +
    "Its licence is BSD-3-Clause: https://github.com/herumi/mcl/blob/master/COPYRIGHT",
};

const read = (path: string): string => readFileSync(path, "utf8");

/** The licence texts of the packages that `src` names, and of their dependencies. */
function notices(): string {
  const sources = globSync("src/**/*.{ts,tsx}").map(read).join("");
  const manifest = JSON.parse(read("package.json"));
  const dependencies = Object.keys({ ...manifest.dependencies, ...manifest.devDependencies });
  const names = new Set(
    dependencies.filter((name) => sources.includes(`from "${name}"`) || sources.includes(`"${name}/`)),
  );
  const texts: string[] = [];
  for (const name of names) {
    const folder = join("node_modules", name);
    if (!existsSync(folder)) continue;
    const {
      version,
      license,
      author = "",
      homepage = "",
      dependencies: own = {},
    } = JSON.parse(read(join(folder, "package.json")));
    for (const next of Object.keys(own)) names.add(next);
    const files = readdirSync(folder).filter((file) => /^(licen[cs]e|notice|copyright)/i.test(file));
    texts.push(
      `==== ${name} ${version} (${license}) ${author.name ?? author} ${homepage}`,
      ...(CREDITS[name] ? [CREDITS[name]] : []),
      ...files.map((file) => read(join(folder, file))),
    );
  }
  return `${texts.join("\n\n")}\n`;
}

process.chdir(join(import.meta.dirname, ".."));
// For a wrangler.toml without a [build] section.
await buildDashboard();

rmSync("dist/package", { recursive: true, force: true });
execFileSync(process.execPath, [TSC, "-p", "tsconfig.package.json"], { stdio: "inherit" });
for (const file of globSync(ASSETS)) cpSync(file, join("dist/package", file));
await buildWorker(join(process.cwd(), HOST_WORKER), join(process.cwd(), "dist/worker"));
// The dashboard shows commands.
writeFileSync(
  "dist/worker/worker.js",
  read("dist/worker/worker.js").replaceAll("npm run troika -- ", "npx troika "),
);
writeFileSync("dist/worker/worker.d.ts", WORKER_TYPES);
writeFileSync("dist/worker/NOTICES.txt", notices());

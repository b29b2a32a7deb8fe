/**
 * Loads the bundles of `troika-client` in small imitations of test runners and frameworks. `npm run trial --
 * frameworks` uses the real ones.
 */
import { execFile } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { build } from "esbuild";
import { afterAll, beforeAll, expect, test } from "vitest";
import { INSTALLATION as ROOT } from "../../process/installation.ts";
import { MANIFEST, writeBundles } from "../../scripts/client-package.ts";
import { respondWith, respondWithError, scriptedServer } from "../client/scripted-server.ts";

const project = mkdtempSync(join(tmpdir(), "troika-bundles-"));

beforeAll(async () => {
  const directory = join(project, "node_modules/troika-client");
  mkdirSync(directory, { recursive: true });
  await writeBundles(directory);
  writeFileSync(join(directory, "package.json"), JSON.stringify(MANIFEST));
  symlinkSync(join(ROOT, "node_modules/age-encryption"), join(project, "node_modules/age-encryption"));
});
afterAll(() => rmSync(project, { recursive: true }));

/** Runs a CommonJS program in the project, and parses its output. */
async function run(program: string, variables: Readonly<Record<string, string>> = {}): Promise<unknown> {
  const options = { cwd: project, env: variables };
  return JSON.parse((await promisify(execFile)(process.execPath, ["-e", program], options)).stdout);
}

/**
 * Like Jest, runs an async function's body in its own realm, with copies of Node's named globals. Its `require`
 * matches only the `require` condition, and it can't load ES modules.
 */
const inSandbox = (body: string): string => `
  const [fs, path, vm] = [require("fs"), require("path"), require("vm")];
  const context = vm.createContext();
  const own = vm.runInContext("Object.getOwnPropertyNames(globalThis)", context);
  for (const name of ["console", ...Object.getOwnPropertyNames(globalThis).filter((name) => !own.includes(name))])
    if (!require("module").isBuiltin(name) || ["console", "crypto", "process"].includes(name))
      context[name] = globalThis[name];
  const { exports: entries } = require("troika-client/package.json");
  const loaded = new Map();
  function load(name) {
    if (name.startsWith("node:")) return require(name);
    const file = path.resolve("node_modules/troika-client", entries[name.replace("troika-client", ".")]?.require ?? name);
    if (!loaded.has(file)) {
      const module = { exports: {} };
      const parameters = ["module", "exports", "require", "__filename"];
      vm.compileFunction(fs.readFileSync(file, "utf8"), parameters, { parsingContext: context })(module, module.exports, load, file);
      loaded.set(file, module.exports);
    }
    return loaded.get(file);
  }
  load.resetModules = () => loaded.clear();
  vm.runInContext(${JSON.stringify(`async (require) => { ${body} }`)}, context)(load)
    .then((result) => console.log(JSON.stringify(result)));`;

const CLIENT = `const { ClientError, createClient } = require("troika-client");
  const client = createClient({ url: process.env.URL, retry_for_ms: 0 });
  const describe = (error) => [error instanceof ClientError, error.code, error.message];`;

test("in a sandbox, a call reaches the cluster, and bypasses the proxy for a loopback address", async () => {
  const { url } = await scriptedServer(respondWithError(404, "circuit-unknown", false));
  const proxy = await scriptedServer(respondWith(502));
  const program = inSandbox(`${CLIENT} return client.circuits.get("missing").catch(describe);`);
  expect(await run(program, { URL: url, NODE_USE_ENV_PROXY: "1", HTTP_PROXY: proxy.url })).toEqual([
    true,
    "circuit-unknown",
    expect.any(String),
  ]);
});

test.for([
  { name: "the same copy of the client", before: "" },
  { name: "a second copy", before: "require.resetModules();" },
])(
  "in a sandbox, a task that would reveal a private input isn't sent if $name sealed it",
  async ({ before }) => {
    const circuit = { request_id: "r", name: "payment", signals: [{ name: "total" }] };
    const { url, seen } = await scriptedServer(respondWith(200, circuit));
    const program = inSandbox(`${CLIENT} ${before}
    const { newIdentity, seal } = require("troika-client/sealed");
    const { recipient } = await newIdentity();
    const body = await seal("payment", { input: { total: 1, salt: 2 } }, { recipient, public: ["total", "salt"] });
    return client.tasks.submit("payment", body).catch(describe);`);
    expect(await run(program, { URL: url })).toEqual([
      before === "",
      "invalid-request",
      expect.stringContaining("salt"),
    ]);
    expect(new Set(seen.map(({ method }) => method))).toEqual(new Set(["GET"]));
  },
);

test("a fetch that caches by default, like that of Next.js 14, doesn't hide a task's new status", async () => {
  const { url } = await scriptedServer(
    ...["pending", "completed"].map((status) => respondWith(200, { request_id: "r", task_id: "t", status })),
  );
  const program = `const [original, cache] = [fetch, {}];
    globalThis.fetch = async (url, init) =>
      init.cache === "no-store" ? original(url, init) : (cache[url] ??= await original(url, init)).clone();
    ${CLIENT}
    const status = async () => (await client.tasks.get("019b5f3a-0000-7000-8000-00000000c41d")).status;
    status().then(async (first) => console.log(JSON.stringify([first, await status()])));`;
  expect(await run(program, { URL: url })).toEqual(["pending", "completed"]);
});

const COMPARE = `Promise.all([import("troika-client"), import("troika-client/sealed")]).then(([client, sealed]) =>
  console.log(JSON.stringify([
    client.ClientError === require("troika-client").ClientError,
    sealed.seal === require("troika-client/sealed").seal,
  ])));`;

test("Node loads one copy for both require and import", async () => {
  expect(await run(COMPARE)).toEqual([true, true]);
});

test.for([
  { name: "its default conditions", options: {}, has_fallback: false },
  { name: "custom conditions", options: { conditions: ["custom"] }, has_fallback: true },
])("a bundler with $name loads one copy for both require and import", async ({ options, has_fallback }) => {
  const { metafile } = await build({
    ...options,
    stdin: { contents: COMPARE, resolveDir: project },
    outfile: join(project, "bundled.cjs"),
    bundle: true,
    platform: "node",
    metafile: true,
  });
  expect(await run('require("./bundled.cjs")')).toEqual([true, true]);
  expect(Object.keys(metafile.inputs).some((file) => file.endsWith("bundle.cjs"))).toBe(has_fallback);
});

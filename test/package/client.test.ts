/** `troika-client`, installed alone in an empty project. */
import { execFileSync, spawnSync } from "node:child_process";
import { cpSync, mkdirSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { build } from "esbuild";
import { Log, LogLevel, Miniflare } from "miniflare";
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import manifest from "../../package.json" with { type: "json" };
import { INSTALLATION as ROOT } from "../../process/installation.ts";
import { startCluster, type TestCluster } from "../../testing/index.ts";
import { circuitFiles } from "../circuits/index.ts";
import { examplesOf } from "../docs/examples.ts";
import { User } from "./user.ts";

vi.setConfig({ testTimeout: 200_000, hookTimeout: 200_000 });

const PROVE = `import { createClient, ExactNumber } from "troika-client";
export async function prove(url, secret) {
  const client = createClient({ url });
  const input = { preimage: [secret, 8n] };
  const { task_id } = await client.tasks.submit("preimage", { input, priority: new ExactNumber("5") });
  const { status, priority, proof, public_inputs } = await client.tasks.wait(task_id, { timeout_ms: 120_000 });
  const { valid } = await client.circuits.verify({ circuit: "preimage", proof, public_inputs });
  return { status, priority, valid };
}`;
const PROVED = { status: "completed", priority: 5, valid: true };

const user = new User();
const project = user.folder("my application");
let cluster: TestCluster;

beforeAll(async () => {
  cluster = await startCluster({ pool: true, variables: { REPLICAS: "1" } });
  execFileSync(process.execPath, [join(ROOT, "scripts/build-client.ts"), project.path]);
  project.write("package.json", '{"type":"module"}');
  project.write("prove.js", PROVE);
  await project.run(`npm install ./troika-client-${manifest.version}.tgz`);
});
afterAll(async () => {
  await cluster?.close();
  await user.remove();
});

test("it takes less than 10 MB, all under the MIT licence", async () => {
  const modules = join(project.path, "node_modules");
  const licences = readdirSync(modules)
    .filter((name) => !name.startsWith("."))
    .map((name) => [name, JSON.parse(readFileSync(join(modules, name, "package.json"), "utf8")).license]);
  expect(Object.fromEntries(licences)).toEqual({ "troika-client": "MIT", zod: "MIT" });
  expect(1_024 * Number.parseInt(await project.run("du -sk node_modules"), 10)).toBeLessThan(10_000_000);
});

test("it gets a verified proof on the system's Node", async () => {
  project.write(
    "main.js",
    'import { prove } from "./prove.js"; console.log(JSON.stringify(await prove(process.argv[2], 1n)));',
  );
  expect(JSON.parse(await project.run(`node main.js ${cluster.url}`))).toEqual(PROVED);
});

test("it gets a verified proof in a Worker without Node's modules", async () => {
  const contents = `import { prove } from "./prove.js";
    export default { fetch: async () => Response.json(await prove("${cluster.url}", 2n)) };`;
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: project.path },
    bundle: true,
    format: "esm",
    platform: "browser",
    write: false,
  });
  const modules = { "worker.js": { type: "esm" as const, contents: outputFiles[0]?.text ?? "" } };
  const config = {
    name: "application",
    compatibilityDate: "2025-01-01",
    manifest: { mainModule: "worker.js", modulesRoot: "/", modules },
  };
  const miniflare = new Miniflare({
    ...{ host: "127.0.0.1", port: 0, cf: false, log: new Log(LogLevel.NONE), telemetry: { enabled: false } },
    workers: [{ config }],
  });
  onTestFinished(() => miniflare.dispose());
  expect(await (await miniflare.dispatchFetch("http://localhost/")).json()).toEqual(PROVED);
});

test("its types accept the examples of the reference, and refuse wrong arguments", () => {
  const page = readFileSync(join(ROOT, "docs/reference/client.md"), "utf8");
  const examples = Array.from(page.matchAll(/^```ts\n(import .*?)^```/gms), ([, code = ""]) => code);
  expect(examples.length).toBeGreaterThan(0);
  const wrong = `import { createClient } from "troika-client";
    const client = createClient({ url: "" });
    // @ts-expect-error
    await client.circuits.put("a", { system: "unheard-of" });
    // @ts-expect-error
    (await client.tasks.wait("")).status === "done";`;
  for (const [at, code] of [...examples, wrong].entries()) project.write(`${at}.ts`, code);
  const compilerOptions = { strict: true, noEmit: true, module: "nodenext", target: "es2022", types: [] };
  project.write("tsconfig.json", JSON.stringify({ compilerOptions, include: ["*.ts"] }));
  const tsc = [join(ROOT, "node_modules/typescript/bin/tsc"), "-p", project.path];
  expect(spawnSync(process.execPath, tsc, { encoding: "utf8" })).toMatchObject({ status: 0, stdout: "" });
});

describe("troika-client/snarkjs", () => {
  const program = user.folder("a snarkjs program");
  const { wasm, zkey } = circuitFiles("mul");
  /** The command of proving-server.md. */
  const hooked = (examplesOf("proving-server")[0]?.text ?? "").replace(/.*node /, "");
  const USE = `(async () => {
    const { proof, publicSignals } = await groth16.fullProve({ p: 2, s: 3 }, "mul.wasm", "mul.zkey");
    const key = await zKey.exportVerificationKey("mul.zkey");
    console.log(JSON.stringify([publicSignals, await groth16.verify(key, publicSignals, proof)]));
    process.exit();
  })();`;
  const PROGRAMS = {
    "app.js": `import { groth16, zKey } from "snarkjs"; ${USE}`,
    "app.cjs": `const { groth16, zKey } = require("snarkjs"); ${USE}`,
    "library.js": 'import "./app.cjs";',
    "direct.js": `import { groth16 } from "troika-client/snarkjs"; import { zKey } from "snarkjs"; ${USE}`,
    "direct.cjs": `const { groth16 } = require("troika-client/snarkjs"); const { zKey } = require("snarkjs"); ${USE}`,
  };
  const completed = async () => (await cluster.client.overview()).tasks?.completed ?? 0;
  const variables = () => ({ TROIKA_URL: cluster.url, TROIKA_SEAL: "off" });

  beforeAll(async () => {
    await cluster.addCircuit("mul", { wasm, zkey });
    program.write("package.json", '{"type":"module"}');
    const packed = `'${project.path}/troika-client-${manifest.version}.tgz'`;
    await program.run(`npm install ${packed} snarkjs@${manifest.dependencies.snarkjs}`);
    for (const [name, content] of Object.entries({
      ...PROGRAMS,
      "mul.wasm": readFileSync(wasm),
      "mul.zkey": readFileSync(zkey),
    }))
      program.write(name, content);
    // The user of the test may have no access to the folder of this Node.
    mkdirSync(join(program.path, "new"));
    cpSync(process.execPath, join(program.path, "new/node"));
  });

  describe.each(["node", "new/node"])("with %s", (node) => {
    test.each(Object.keys(PROGRAMS))(
      "%s proves on the cluster, and verifies with its own snarkjs",
      async (name) => {
        const before = await completed();
        const line = name.startsWith("direct") ? name : hooked.trim().replace("app.js", name);
        const started = program.start(`${node} ${line}`, variables());
        expect(JSON.parse(await started.ended)).toEqual([["6", "2"], true]);
        expect(started.output()).not.toMatch(/troika\/snarkjs:|Warning/);
        expect(await completed()).toBe(before + 1);
      },
    );

    test("the hook says if a snarkjs is out of its reach", async () => {
      program.write("bundle.js", "console.log(1);");
      expect(await program.run(`${node} ${hooked.trim().replace("app.js", "bundle.js")} 2>&1`)).toContain(
        "no snarkjs",
      );
      program.write("required.cjs", 'require("./app.js");');
      const before = await completed();
      const output = await program.run(
        `${node} ${hooked.trim().replace("app.js", "required.cjs")} 2>&1`,
        variables(),
      );
      expect(output.includes("loaded with require()")).toBe((await completed()) === before);
    });
  });

  test("sealing names the library that it needs", async () => {
    await expect(program.run("node direct.js", { ...variables(), TROIKA_SEAL: "age1" })).rejects.toThrow(
      "npm install age-encryption",
    );
  });

  test("the example takes rapidsnark's arguments", async () => {
    const example = readFileSync(join(ROOT, "examples/rapidsnark/prover.mjs"), "utf8");
    program.write("prover.mjs", example.replace('"troika/', '"troika-client/'));
    program.write("input.json", '{"p":2,"s":4}');
    await program.run("npx snarkjs wtns calculate mul.wasm input.json mul.wtns");
    const line = "node prover.mjs mul.zkey mul.wtns proof.json public.json && cat public.json proof.json";
    expect(await program.run(line, variables())).toMatch(/^\["8","2"\]\{.*"pi_a"/);
  });
});

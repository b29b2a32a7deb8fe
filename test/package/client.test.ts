/** Tests the `troika-client` package, installed on its own in an empty project. */
import { execFileSync, spawnSync } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { build } from "esbuild";
import { Log, LogLevel, Miniflare } from "miniflare";
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import manifest from "../../package.json" with { type: "json" };
import { INSTALLATION as ROOT } from "../../process/installation.ts";
import { startCluster, type TestCluster } from "../../testing/index.ts";
import { circuitFiles, SCHEMES } from "../circuits/index.ts";
import { applications } from "../clients/applications.ts";
import { examplesOf, PAGES } from "../docs/examples.ts";
import { type Call, hookPrograms, STYLES } from "./hook-programs.ts";
import { checkAsNewProject } from "./new-project-types.ts";
import { User, type Variables } from "./user.ts";

vi.setConfig({ testTimeout: 200_000, hookTimeout: 400_000 });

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
  execFileSync(process.execPath, [join(ROOT, "scripts/build-client.ts"), project.path]);
  project.write("package.json", '{"type":"module"}');
  project.write("prove.js", PROVE);
  await project.run(`npm install ./troika-client-${manifest.version}.tgz`);
  // Start the cluster last, because the synchronous build would keep this process from reading the cluster's
  // logs.
  cluster = await startCluster({ pool: true, variables: { REPLICAS: "1" } });
  const { wasm, zkey, sym } = circuitFiles("mul", { protocol: "groth16", curve: "bls12381" });
  await cluster.addCircuit("factors", { wasm, zkey, sym });
});
afterAll(async () => {
  await cluster?.close();
  await user.remove();
});

test("troika-client installs less than 12 MB, all MIT-licensed", async () => {
  const modules = join(project.path, "node_modules");
  const licences = readdirSync(modules)
    .filter((name) => !name.startsWith("."))
    .map((name) => [name, JSON.parse(readFileSync(join(modules, name, "package.json"), "utf8")).license]);
  expect(Object.fromEntries(licences)).toEqual({ "troika-client": "MIT", zod: "MIT" });
  expect(1_024 * Number.parseInt(await project.run("du -sk node_modules"), 10)).toBeLessThan(12_000_000);
});

test("troika-client gets a verified proof on the system's Node", async () => {
  project.write(
    "main.js",
    'import { prove } from "./prove.js"; console.log(JSON.stringify(await prove(process.argv[2], 1n)));',
  );
  expect(JSON.parse(await project.run(`node main.js ${cluster.url}`))).toEqual(PROVED);
});

test("troika-client gets a verified proof in a Worker without Node's modules", async () => {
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

test("troika-client's types accept the reference examples, and reject invalid arguments", () => {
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

test("a CommonJS project can import troika-client's types, and share its classes with an ES module", () => {
  const directory = user.folder("my application/commonjs");
  directory.write(
    "required.cts",
    `import { ExactNumber } from "troika-client";
    export { seal } from "troika-client/sealed";
    export const number = new ExactNumber("5");`,
  );
  directory.write(
    "imported.mts",
    `import type { ExactNumber } from "troika-client";
    import { number } from "./required.cjs";
    export const same: ExactNumber = number;`,
  );
  // Unlike nodenext, node16 doesn't let CommonJS import an ES module.
  const compilerOptions = { strict: true, noEmit: true, module: "node16", target: "es2022", types: [] };
  directory.write("tsconfig.json", JSON.stringify({ compilerOptions }));
  const tsc = [join(ROOT, "node_modules/typescript/bin/tsc"), "-p", directory.path];
  expect(spawnSync(process.execPath, tsc, { encoding: "utf8" })).toMatchObject({ status: 0, stdout: "" });
});

test("the manual's examples for troika-client compile with the settings of `tsc --init`", () => {
  const directory = user.folder("my application/examples");
  const examples = PAGES.flatMap((page) => examplesOf(page)).filter(
    ({ language, text }) => language === "ts" && text.includes('from "troika-client"'),
  );
  expect(examples.length).toBeGreaterThan(0);
  const first = `import { createClient } from "troika-client";
    createClient({ url: process.env.TROIKA_URL, token: process.env.TROIKA_TOKEN });`;
  for (const [at, code] of [first, ...examples.map(({ text }) => text)].entries())
    directory.write(`${at}.mts`, code);
  expect(checkAsNewProject(directory.path)).toEqual({ status: 0, stdout: "" });
});

test.for(applications("ts"))("the application $name compiles and works", async ({ name, path, output }) => {
  const directory = user.folder(`my application/${name}`);
  const source = readFileSync(path, "utf8");
  directory.write("main.ts", source);
  if (source.includes("troika-client/sealed")) {
    directory.write("package.json", '{"type":"module"}');
    await directory.run(`npm install ../troika-client-${manifest.version}.tgz age-encryption`);
  }
  const compilerOptions = {
    ...{ strict: true, module: "nodenext", target: "es2022" },
    ...{ types: ["node"], typeRoots: [join(ROOT, "node_modules/@types")] },
  };
  directory.write("tsconfig.json", JSON.stringify({ compilerOptions }));
  const tsc = [join(ROOT, "node_modules/typescript/bin/tsc"), "-p", directory.path];
  expect(spawnSync(process.execPath, tsc, { encoding: "utf8" })).toMatchObject({ status: 0, stdout: "" });
  expect(await directory.run("node main.js", { TROIKA_URL: cluster.url })).toBe(output);
});

describe("troika-client/snarkjs", () => {
  /** `npm run trial -- snarkjs-hook` sets HOOK_MATRIX to run the full matrix. */
  const IS_TRIAL = process.env.HOOK_MATRIX === "all";
  const VERSIONS = [
    ...(IS_TRIAL ? ["0.4", "0.5"] : []),
    "0.6",
    ...(IS_TRIAL ? ["0.7.0"] : []),
    manifest.dependencies.snarkjs,
  ];
  const program = user.folder("a snarkjs program");
  const snarkjsDirectory = join(program.path, "node_modules/snarkjs");
  const { wasm, zkey } = circuitFiles("mul");
  const command = examplesOf("proving-server").find(({ text }) => text.includes("--import"))?.text ?? "";
  const [HOOK = ""] = /--import \S+/.exec(command) ?? [];
  const reference = readFileSync(join(ROOT, "docs/reference/snarkjs.md"), "utf8");
  const terminate = /`(await globalThis[^`]+)`/.exec(reference)?.[1];
  const USE = `(async () => {
    const { proof, publicSignals } = await groth16.fullProve({ p: 2, s: 3 }, "mul.wasm", "mul.zkey");
    const key = await zKey.exportVerificationKey("mul.zkey");
    console.log(JSON.stringify([publicSignals, await groth16.verify(key, publicSignals, proof)]));
    process.exit();
  })();`;
  const DIRECT = {
    "direct.js": `import { groth16 } from "troika-client/snarkjs"; import { zKey } from "snarkjs"; ${USE}`,
    "direct.cjs": `const { groth16 } = require("troika-client/snarkjs"); const { zKey } = require("snarkjs"); ${USE}`,
  };
  const completed = async () => (await cluster.client.overview()).tasks?.completed ?? 0;
  const variables = () => ({ TROIKA_URL: cluster.url, TROIKA_SEAL: "off" });

  async function run(line: string, more: Variables = {}) {
    const before = await completed();
    const started = program.start(line, { ...variables(), ...more });
    const stdout = await started.ended;
    const warnings = started.output().match(/^(?:troika\/snarkjs: (?!still waiting)|.*Warning).*/gm) ?? [];
    return { stdout, warnings, proved: (await completed()) - before };
  }

  beforeAll(async () => {
    for (const scheme of SCHEMES.filter(({ curve }) => curve === "bn128")) {
      const key = circuitFiles("mul", scheme).zkey;
      await cluster.addCircuit(scheme.protocol, { wasm, zkey: key });
      program.write(`${scheme.protocol}.zkey`, readFileSync(key));
    }
    for (const version of VERSIONS) user.folder(`a snarkjs program/snarkjs-${version}`);
    for (const [name, content] of Object.entries({
      ...DIRECT,
      ...hookPrograms(VERSIONS, terminate ?? "throw new Error('The reference lacks its example.');"),
      "package.json":
        '{"type":"module","workspaces":["snarkjs-*"],"scripts":{"start":"TMPDIR=. node all.mjs"}}',
      "mul.wasm": readFileSync(wasm),
      "mul.zkey": readFileSync(zkey),
    }))
      program.write(name, content);
    const packed = `'${project.path}/troika-client-${manifest.version}.tgz'`;
    await program.run(`npm install ${packed} snarkjs@${manifest.dependencies.snarkjs} tsx@4.23.16`);
    await build({
      stdin: { contents: 'export * from "snarkjs";', resolveDir: program.path },
      outfile: join(program.path, "bundled.cjs"),
      bundle: true,
      minify: true,
      platform: "node",
      logLevel: "silent",
    });
  }, 600_000);

  describe("the hook", () => {
    const proofs: Call[] = [];

    test.each(Object.entries(STYLES))("%s proves on the cluster", async (_, line) => {
      const { stdout, warnings, proved } = await run(`node ${HOOK} ${line}`);
      const calls: Call[] = JSON.parse(stdout);
      expect(new Set(calls.map(({ version }) => version))).toEqual(new Set(VERSIONS));
      expect(warnings).toEqual([]);
      for (const call of calls) {
        const isOld = call.protocol !== "groth16" && /^0\.[456]/.test(call.version);
        const outcome = isOld
          ? { error: expect.stringContaining("snarkjs 0.7") }
          : { publicSignals: ["6", "2"] };
        expect(call).toMatchObject(outcome);
      }
      const made = calls.filter(({ proof }) => proof !== undefined);
      expect(proved).toBe(made.length);
      proofs.push(...made);
    });

    test("warns once about a bundled copy of snarkjs, even with several threads and a second, hooked copy", async () => {
      program.write(
        "threads.js",
        `import "snarkjs"; import "./bundled.cjs"; import { isMainThread, Worker } from "node:worker_threads";
          if (isMainThread) for (const _ of [1, 2]) new Worker(new URL(import.meta.url), { workerData: {} });
          else process.exit();`,
      );
      const { warnings } = await run(`node ${HOOK} threads.js`);
      expect(warnings).toEqual([expect.stringContaining("bundled.cjs contains its own copy")]);
    });

    test("doesn't warn about requiring an ES module that doesn't use snarkjs", async () => {
      program.write("other.mjs", "export const other = 1;");
      program.write("other.cjs", 'import("snarkjs").then(() => require("./other.mjs"));');
      expect((await run(`node ${HOOK} other.cjs`)).warnings).toEqual([]);
    });

    test("each snarkjs version verifies the proofs that the hook returned for it", async () => {
      // When this test runs on its own, the tests above haven't collected any proofs.
      if (proofs.length === 0) {
        const calls: Call[] = JSON.parse((await run(`node ${HOOK} all.mjs`)).stdout);
        proofs.push(...calls.filter(({ proof }) => proof !== undefined));
      }
      program.write("calls.json", JSON.stringify(proofs));
      for (const version of VERSIONS) {
        const own = proofs.filter((call) => call.version === version);
        expect(own.length).toBeGreaterThan(0);
        const verdicts = JSON.parse(await program.run(`node verify.cjs ${version}`));
        expect(verdicts, version).toEqual(own.map(({ protocol }) => [protocol, true]));
      }
    }, 600_000);

    test.for(applications("mjs"))("the application $name works", async ({ path, output }) => {
      program.write("application.mjs", readFileSync(path));
      const { stdout, warnings, proved } = await run(`node ${HOOK} application.mjs`);
      expect([stdout, warnings, proved > 0]).toEqual([output, [], true]);
    });

    test("a program that calls terminate() without optional chaining crashes", async () => {
      program.write(
        "plain.cjs",
        readFileSync(join(program.path, "all.cjs"), "utf8").replace("?.terminate", ".terminate"),
      );
      await expect(run(`node ${HOOK} plain.cjs`)).rejects.toThrow("reading 'terminate'");
    });

    test("warns about a bundle that contains only snarkjs's PLONK prover", async () => {
      await build({
        stdin: { contents: 'export { default } from "./src/plonk_prove.js";', resolveDir: snarkjsDirectory },
        outfile: join(program.path, "plonk-only.cjs"),
        bundle: true,
        platform: "node",
        logLevel: "silent",
      });
      program.write("plonk-only.js", 'import "snarkjs"; import "./plonk-only.cjs";');
      const { warnings } = await run(`node ${HOOK} plonk-only.js`);
      expect(warnings).toEqual([expect.stringContaining("plonk-only.cjs contains its own copy")]);
    });

    test("doesn't warn about the npm process that starts the program", async () => {
      const { warnings, proved } = await run("npm start", { NODE_OPTIONS: HOOK });
      expect([warnings, proved > 0]).toEqual([[], true]);
    });

    test("warns if a program never loads snarkjs", async () => {
      program.write("nothing.js", "");
      expect((await run(`node ${HOOK} nothing.js`)).warnings).toEqual([
        expect.stringMatching(/nothing.js has not loaded snarkjs/),
      ]);
    });

    test.each([
      ['spawn("true")', {}],
      ['exec("true")', { NODE_OPTIONS: HOOK }],
      ['fork("nothing.js", { execArgv: [] })', {}],
    ])(
      "still warns that snarkjs wasn't loaded if the program starts an unhooked child with %s",
      async (call, more) => {
        program.write("nothing.js", "");
        program.write("parent.cjs", `require("node:child_process").${call};`);
        const TMPDIR = mkdtempSync(join(program.path, "tmp-"));
        expect((await run(`node ${HOOK} parent.cjs`, { ...more, TMPDIR })).warnings).toEqual([
          expect.stringMatching(/parent.cjs has not loaded snarkjs/),
        ]);
        expect(readdirSync(TMPDIR)).toEqual([]);
      },
    );

    test("warns about Jest's module loader even if Jest spawns child processes", async () => {
      user
        .folder("a snarkjs program/jest-runtime")
        .write("index.cjs", 'require("node:child_process").spawn("true");');
      expect((await run(`node ${HOOK} jest-runtime/index.cjs`)).warnings).toEqual([
        expect.stringContaining("Jest"),
      ]);
    });
  });

  test.each(Object.keys(DIRECT))(
    "%s proves without the hook, and verifies with its own snarkjs",
    async (name) => {
      expect(await run(`node ${name}`)).toEqual({ stdout: '[["6","2"],true]\n', warnings: [], proved: 1 });
    },
  );

  test("a direct PLONK call throws if the installed snarkjs is older than 0.7", async () => {
    program.write(
      "snarkjs-0.6/direct.cjs",
      'require("troika-client/snarkjs").plonk.fullProve({ p: 2, s: 3 }, "mul.wasm", "plonk.zkey");',
    );
    await expect(run("node snarkjs-0.6/direct.cjs")).rejects.toThrow("snarkjs 0.7");
  });

  test("sealing without age-encryption explains how to install it", async () => {
    await expect(program.run("node direct.js", { ...variables(), TROIKA_SEAL: "age1" })).rejects.toThrow(
      "npm install age-encryption",
    );
  });

  test("examples/rapidsnark accepts the same arguments as rapidsnark", async () => {
    const example = readFileSync(join(ROOT, "examples/rapidsnark/prover.mjs"), "utf8");
    program.write("prover.mjs", example.replace('"troika/', '"troika-client/'));
    program.write("input.json", '{"p":2,"s":4}');
    await program.run("npx snarkjs wtns calculate mul.wasm input.json mul.wtns");
    const line = "node prover.mjs mul.zkey mul.wtns proof.json public.json && cat public.json proof.json";
    expect(await program.run(line, variables())).toMatch(/^\["8","2"\]\{.*"pi_a"/);
  });
});

/**
 * Tests Noir from source to verified proof, with the real compiler and bb. `NOIR_CRS` must point to a
 * directory whose bn254_g1.dat contains at least 4,096 points. bb never downloads anything, because we always
 * pass it that CRS (or part of it) and first check that there are enough points.
 */
import { execFile } from "node:child_process";
import { globSync } from "node:fs";
import { cp, mkdir, mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { gunzipSync, gzipSync } from "node:zlib";
import { type InputMap, Noir } from "@noir-lang/noir_js";
import { compile_program, createFileManager } from "@noir-lang/noir_wasm";
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { LAUNCHER } from "../../../process/installation.ts";
import { parseToml } from "../../../process/toml.ts";
import type { AbiType } from "../../../src/proofs/systems/noir/abi.ts";
import { abi } from "../../../src/proofs/systems/noir/abi-schema.ts";
import { bytesOf } from "../../../src/proofs/systems/noir/format.ts";
import { publicInputs } from "../../../src/proofs/systems/noir/values.ts";
import { startCluster, type TestCluster } from "../../../testing/index.ts";
import { startThreads } from "../../../worker-sim/prover/dispatch/threads.ts";
import { CRS_FILE, openBb } from "../../../worker-sim/prover/noir/bb.ts";
import { bbPath } from "../../../worker-sim/prover/noir/packages.ts";
import { createNoirProver } from "../../../worker-sim/prover/noir/prover.ts";
import fc from "../../support/properties.ts";
import { PATIENT_TIMING } from "../../support/timing.ts";
import { TWO_POINTS, withAccumulator } from "./accumulators.ts";
import { types, values } from "./random-abi.ts";

const { NOIR_CRS = "" } = process.env;
const guide = await readFile(new URL("../../../docs/noir.md", import.meta.url), "utf8");
const blockOf = (language: string): string => guide.split(`\`\`\`${language}\n`)[1]?.split("```")[0] ?? "";
const input = parseToml(blockOf("toml"));
const SECRET = "987654321";

let directory: string;
let cluster: TestCluster;
let ledger: Awaited<ReturnType<typeof compile>>;
const at = (...names: readonly string[]): string => join(directory, ...names);

async function compile(name: string, source: string) {
  await mkdir(at(name, "src"), { recursive: true });
  await writeFile(at(name, "Nargo.toml"), `[package]\nname = "${name}"\ntype = "bin"\n[dependencies]\n`);
  await writeFile(at(name, "src", "main.nr"), source);
  const quiet = () => {};
  const { program } = await compile_program(createFileManager(at(name)), undefined, quiet, quiet);
  await writeFile(at(`${name}.json`), JSON.stringify(program));
  return program;
}

async function troika(...args: readonly string[]): Promise<string> {
  const options = { cwd: directory, env: { ...process.env, INIT_CWD: "", TROIKA_URL: cluster.url } };
  return (await promisify(execFile)(process.execPath, [...LAUNCHER, ...args], options)).stdout;
}

async function ended(
  circuit: string,
  body: object,
  files: Readonly<Record<string, string | Uint8Array>> = {},
) {
  const stored: Record<string, unknown> = {};
  for (const [name, content] of Object.entries(files)) {
    await writeFile(at(`file-${name}`), content);
    stored[name] = await cluster.client.files.upload(at(`file-${name}`));
  }
  const named = Object.keys(stored).length > 0 && { files: stored };
  const { task_id } = await cluster.client.tasks.submit(circuit, { ...body, ...named, max_attempts: 1 });
  return cluster.client.tasks.wait(task_id, { timeout_ms: 100_000 });
}

describe.skipIf(NOIR_CRS === "")("Noir with the real bb", () => {
  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), "troika noir-"));
    await cp(join(NOIR_CRS, CRS_FILE), at("crs", CRS_FILE));
    await writeFile(at("Prover.toml"), blockOf("toml"));
    // Noir's spans count bytes, so non-ASCII text checks that errors still quote the right assertion.
    ledger = await compile("ledger", `/* 证明账本中的每一笔付款都没有超过限额 */ ${blockOf("rust")}`);
    cluster = await startCluster({
      variables: PATIENT_TIMING,
      pool: { ARTIFACTS_DIR: at("pool"), CIRCUITS: "ledger,recursive" },
    });
    await troika(
      "circuits",
      "add",
      "ledger",
      "--noir",
      "ledger.json",
      "--crs",
      "crs",
      "--try",
      "Prover.toml",
    );
    await cluster.addCircuit("recursive", {
      noir: at("ledger.json"),
      crs: at("crs"),
      target: "noir-recursive-no-zk",
    });
  }, 120_000);

  afterAll(async () => {
    await cluster?.close();
    await rm(directory, { recursive: true, force: true });
  });

  test("the guide's program is proved from its Prover.toml, and bb verifies the files that Troika writes", async () => {
    const { task_id } = JSON.parse(await troika("submit", "ledger", "@Prover.toml", "--json"));
    const task = await cluster.client.tasks.wait(task_id, { timeout_ms: 100_000 });
    expect(task).toMatchObject({ status: "completed", public_inputs: ["500", "750"] });
    await troika("proof", task_id, "--out", "result");
    const [, args = ""] = /^bb (verify .*)$/m.exec(guide) ?? [];
    const verified = await promisify(execFile)(await bbPath(), [...args.split(" "), "-c", "crs"], {
      cwd: directory,
    });
    expect(verified.stderr).toContain("verified successfully");

    const [, exporting = ""] = /^bb (write_solidity_verifier .*)$/m.exec(guide) ?? [];
    await promisify(execFile)(await bbPath(), [...exporting.split(" "), "-c", "crs"], { cwd: directory });
    expect(await readFile(at("Verifier.sol"), "utf8")).toContain("verify(bytes calldata proof, bytes32[]");
    const [proof, inputs] = await Promise.all(
      ["proof", "public_inputs"].map((name) => readFile(at("result", name), "hex")),
    );
    expect(await troika("proof", task_id, "--calldata")).toBe(
      `0x${proof},[0x${inputs?.slice(0, 64)},0x${inputs?.slice(64)}]\n`,
    );
  });

  test("registration warns about a beta compiler, and suggests --try for a later one", async () => {
    const outputFor = async (noirVersion: string, ...flags: readonly string[]) => {
      // This only imitates the fields of Noir 1.0. The bytecode still comes from the beta.
      const labeled = { ...ledger, noir_version: noirVersion, abi: { abi_version: 1, ...ledger.abi } };
      await writeFile(at("labeled.json"), JSON.stringify(labeled));
      return troika(
        "circuits",
        "add",
        "labeled",
        "--noir",
        "labeled.json",
        "--crs",
        "crs",
        "--dry-run",
        "--json",
        ...flags,
      );
    };
    expect(await outputFor("1.0.0-beta.26+abc")).toMatch(/beta\.26\. .*miscompile.*the latest Noir/);
    const untried = await outputFor("1.0.0+abc");
    expect(untried).toMatch(/Noir 1\.0\.0\. .*--try Prover\.toml/);
    expect(untried).not.toMatch(/beta|noirup/);
    expect(await outputFor("1.0.0+abc", "--try", "Prover.toml")).not.toContain("compiled by");
  });

  test("private parameters can be supplied in an input file, or in a witness that matches the public inputs", async () => {
    const fromFile = await ended("recursive", { input: { limit: 500 } }, { input: blockOf("toml") });
    expect(fromFile).toMatchObject({ status: "completed", public_inputs: ["500", "750"] });
    const { witness } = await new Noir(ledger).execute({ ...input, limit: 450 } as InputMap);
    expect((await ended("ledger", { input: { limit: 450 } }, { witness })).status).toBe("completed");
    expect((await ended("ledger", { input: { limit: 449 } }, { witness })).error).toMatch(
      /limit differs from/,
    );
  });

  test("a file that isn't a witness of the registered build fails its task, and says why", async () => {
    const older = await compile(
      "older",
      "fn main(balance: u32, limit: pub u32) { assert(balance > limit); }",
    );
    const stale = (await new Noir(older).execute({ balance: 900, limit: 500 })).witness;
    const { witness } = await new Noir(ledger).execute(input as InputMap);
    const cases = [
      [stale, /another build/],
      [witness.subarray(0, -20), /truncated or isn't compressed/],
      [gunzipSync(witness), /truncated or isn't compressed/],
      [blockOf("toml"), /truncated or isn't compressed/],
      [gzipSync(gunzipSync(witness).subarray(0, 50)), /isn't a witness/],
      [gzipSync(SECRET), /isn't a witness/],
      [Buffer.from(ledger.bytecode, "base64"), /isn't a witness/],
    ] as const;
    for (const [file, reason] of cases) {
      const task = await ended("ledger", { input: { limit: 500 } }, { witness: file });
      expect(task).toMatchObject({ status: "failed", attempt: 1, error: expect.stringMatching(reason) });
      expect(task.error).toMatch(/^invalid-input: /);
    }
  });

  test.for([
    [
      "a bb that rejects every file",
      '[ "$1" = gates ] || { echo Invalid gzip data >&2; exit 1; }',
      { code: "exit-1" },
    ],
    ["a bb that fails only to prove", '[ "$1" != prove ] || exit 1', { code: "exit-1" }],
    [
      "a full disk",
      '[ "$1" != prove ] || { echo Assertion failed: No space left on device >&2; exit 1; }',
      { fault: "machine" },
    ],
  ] as const)("%s isn't blamed on a task's witness", async ([, failure, expected]) => {
    await writeFile(at("failing-bb"), `#!/bin/sh\n${failure}\nexec "${await bbPath()}" "$@"\n`, {
      mode: 0o700,
    });
    await writeFile(at("valid.gz"), (await new Noir(ledger).execute(input as InputMap)).witness);
    vi.stubEnv("BB_BINARY_PATH", at("failing-bb"));
    onTestFinished(() => void vi.unstubAllEnvs());
    const { vk_hash } = await cluster.client.circuits.get("ledger");
    const files = {
      program: at("ledger.json"),
      crs: at("crs", CRS_FILE),
      task_files: { witness: at("valid.gz") },
    };
    const job = { circuit: "ledger", task_id: "t", input, target: "evm", vk_hash, ...files } as const;
    const prove = createNoirProver(() => expect.unreachable("the task brings its witness"));
    await expect(prove(job, await mkdtemp(at("bb-")), new AbortController().signal)).rejects.toMatchObject({
      retryable: true,
      ...expected,
    });
  });

  test("a pool verifies a proof that has an accumulator, and blames the input if it is invalid", async () => {
    // The CRS is too small for a recursive program, so this script writes two points into bb's proof.
    await writeFile(at("points"), bytesOf(withAccumulator("0x", TWO_POINTS)));
    const patch = `dd conv=notrunc status=none if="${at("points")}" of="$TMPDIR/proof"`;
    const script = `#!/bin/sh -e\n"${await bbPath()}" "$@"\n[ "$1" != prove ] || ${patch}\n`;
    await writeFile(at("patching-bb"), script, { mode: 0o700 });
    vi.stubEnv("BB_BINARY_PATH", at("patching-bb"));
    const threads = startThreads(1);
    onTestFinished(async () => {
      vi.unstubAllEnvs();
      await threads.close();
    });
    const { vk_hash } = await cluster.client.circuits.get("ledger");
    const files = { program: at("ledger.json"), crs: at("crs", CRS_FILE) };
    const job = { circuit: "ledger", task_id: "t", input, target: "evm", vk_hash, ...files } as const;
    const proving = createNoirProver(threads.assist)(
      job,
      await mkdtemp(at("bb-")),
      new AbortController().signal,
    );
    await expect(proving).rejects.toMatchObject({
      code: "invalid-input",
      message: expect.stringContaining("bb rejected the proof"),
    });
  });

  const paying = (to: unknown, amount: unknown) => [
    { to, amount },
    { to: 1, amount: 1 },
  ];

  test.each([
    [{ payments: paying(1, SECRET) }, /assertion failed with "a payment is above the limit".*main\.nr:10/],
    [{ payments: paying(0, 1) }, /assertion failed at `assert\(payment\.to != 0\)`/],
    [{ balance: 737 }, /assertion failed at `assert\(spent <= balance, f"\{spent\}/],
    [{ balance: `${SECRET}000` }, /input\.balance must be of type u32/],
    [{ payments: paying(undefined, 1) }, /input\.payments\[0\]\.to is missing/],
    [{ return: 751 }, /return value differs/],
  ])("the input %j fails with an error that reveals no values", async (change, reason) => {
    const task = await ended("ledger", { input: { ...input, ...change } });
    expect(task).toMatchObject({ status: "failed", error: expect.stringMatching(reason) });
    expect(task.error).not.toMatch(new RegExp(`${SECRET}|\\[input\\]|737|750|0x`));
    expect(globSync("**/proof-*", { cwd: at("pool") })).toEqual([]);
  });

  test("registration rejects a truncated CRS, a wrong CRS and an incompatible program", async () => {
    const points = await readFile(at("crs", CRS_FILE));
    await mkdir(at("wrong"));
    const add = async (crs: Uint8Array, noir: string) => {
      await writeFile(at("wrong", CRS_FILE), crs);
      return cluster.addCircuit("refused", { noir: at(noir), crs: at("wrong") });
    };
    await expect(add(points.subarray(0, 600 * 64), "ledger.json")).rejects.toThrow(
      /has 600 points.*needs 4096/,
    );
    await expect(add(points.subarray(64), "ledger.json")).rejects.toThrow(/points of Aztec's CRS/);
    await writeFile(
      at("damaged.json"),
      JSON.stringify({ ...ledger, bytecode: ledger.bytecode.slice(0, -12) }),
    );
    await expect(add(points, "damaged.json")).rejects.toThrow("damaged.json has damaged bytecode");
    const bytecode = gzipSync(Uint8Array.of(1, 0, 0, 0, 0, 0)).toString("base64");
    await writeFile(
      at("old.json"),
      JSON.stringify({ ...ledger, noir_version: "1.0.0-beta.3+abc", bytecode }),
    );
    await expect(add(points, "old.json")).rejects.toThrow(
      /Noir 1\.0\.0-beta\.3,.*bytecode format .* that of Noir 1\.0\. Upgrade your compiler/,
    );
  });

  test("a program that uses #[fold] is rejected with a specific error", async () => {
    await compile(
      "folded",
      "#[fold]\nfn twice(x: Field) -> Field { x + x }\nfn main(x: Field) -> pub Field { twice(x) }",
    );
    const adding = cluster.addCircuit("folded", { noir: at("folded.json"), crs: at("crs") });
    await expect(adding).rejects.toThrow("has a function with #[fold]");
  });

  test("a program that checks a P-256 signature needs a bb whose circuit for that is sound", async () => {
    const add = async (curve: string) => {
      const parameters = "x: [u8; 32], y: [u8; 32], signature: [u8; 64], hash: [u8; 32]";
      const check = `std::ecdsa_${curve}::verify_signature(x, y, signature, hash)`;
      await compile(curve, `fn main(${parameters}) { assert(${check}); }`);
      return troika("circuits", "add", curve, "--noir", `${curve}.json`, "--crs", "short-crs", "--dry-run");
    };
    const real = await bbPath();
    const claim = async (version: string) => {
      const script = `#!/bin/sh\n[ "$1" = --version ] && echo "${version}" || exec "${real}" "$@"\n`;
      await writeFile(at("claiming-bb"), script, { mode: 0o755 });
      vi.stubEnv("BB_BINARY_PATH", at("claiming-bb"));
    };
    onTestFinished(() => void vi.unstubAllEnvs());
    // The size of the CRS is checked next, so that error shows that a program got past the refusal.
    await mkdir(at("short-crs"));
    await writeFile(at("short-crs", CRS_FILE), (await readFile(at("crs", CRS_FILE))).subarray(0, 128));
    const [refused, accepted] = [/checks a P-256 signature.*bb 5\.2\.1/s, /CRS has 2 points/];

    await expect(add("secp256r1")).rejects.toThrow(refused);
    await expect(add("secp256k1")).rejects.toThrow(accepted);
    await claim("unknown");
    await expect(add("secp256r1")).rejects.toThrow(refused);
    await claim("5.2.1");
    await expect(add("secp256r1")).rejects.toThrow(accepted);
  });

  test("the guide's provers file entry for other bb versions can generate and verify a proof", async () => {
    const [bb, crs] = [await bbPath(), ["-c", at("crs")]];
    const entry = JSON.parse(blockOf("json")).circuits["ledger-bb"];
    const [run, check] = [entry.run, entry.check].map(([, ...args]) => [bb, ...args, ...crs]);
    await writeFile(at("provers.json"), JSON.stringify({ circuits: { "ledger-bb": { run, check } } }));
    await writeFile(at("ledger.gz"), (await new Noir(ledger).execute(input as InputMap)).witness);
    await promisify(execFile)(bb, [
      "write_vk",
      "-t",
      "evm",
      "-b",
      at("ledger.json"),
      "-o",
      directory,
      ...crs,
    ]);
    await troika(
      "circuits",
      "add",
      "ledger-bb",
      "--external",
      "--artifact",
      "program=ledger.json",
      "--artifact",
      "vk=vk",
    );
    const flags = [
      "--provers-file",
      "provers.json",
      "--artifacts-dir",
      at("pool"),
      "--file",
      "witness=ledger.gz",
    ];
    const output = await troika("pool", ...flags, "--try", "ledger-bb");
    await rm(/is kept: (.*)/.exec(output)?.[1] ?? "", { recursive: true });
    expect(output).toContain("It passed the check command");
  });

  test("for random ABIs and values, the statement matches bb's public inputs", async () => {
    const parameter = fc.record({ type: types([8, 32]), isPublic: fc.boolean() });
    const programs = await fc.sample(fc.array(parameter, { minLength: 6, maxLength: 6 }), { numRuns: 4 });
    for (const [n, parameters] of programs.entries()) {
      const structs: string[] = [];
      const sourceOf = (type: AbiType): string => {
        if (type.kind === "integer") return `${type.sign === "signed" ? "i" : "u"}${type.width}`;
        if (type.kind === "string") return `str<${type.length}>`;
        if (type.kind === "array") return `[${sourceOf(type.type)}; ${type.length}]`;
        if (type.kind === "tuple") return `(${type.fields.map(sourceOf)})`;
        if (type.kind !== "struct") return type.kind === "field" ? "Field" : "bool";
        const fields = type.fields.map((field) => `${field.name}: ${sourceOf(field.type)}`);
        return `S${structs.push(`struct S${structs.length + 1} { ${fields} }`)}`;
      };
      const named = parameters.map((one, i) => ({ ...one, name: `p${9 - i}`, source: sourceOf(one.type) }));
      const returned = named.slice(0, 2).reverse();
      const declared = named.map(
        ({ name, isPublic, source }) => `${name}: ${isPublic ? "pub " : ""}${source}`,
      );
      const main = `fn main(${declared}) -> pub (${returned.map(({ source }) => source)}) { (${returned.map(({ name }) => name)}) }`;
      const program = await compile(`random${n}`, [...structs, main].join("\n"));
      const inputs = fc.record(Object.fromEntries(named.map(({ name, type }) => [name, values(type)])));
      for (const given of await fc.sample(inputs, { numRuns: 3 })) {
        const directory = await mkdtemp(at("bb-"));
        await writeFile(
          join(directory, "w.gz"),
          (await new Noir(program).execute(given as InputMap)).witness,
        );
        const files = { program: at(`random${n}.json`), crs: at("crs", CRS_FILE), directory };
        const bb = await openBb({
          ...files,
          target: "evm-no-zk",
          cores: 1,
          signal: new AbortController().signal,
        });
        await bb.countPoints();
        const { public_inputs } = await bb.prove(join(directory, "w.gz"), undefined);
        const pinned = { return: returned.map(({ name }) => given[name]) };
        expect(publicInputs(abi.parse(program.abi), given, pinned), main).toEqual(public_inputs);
      }
    }
  }, 120_000);
});

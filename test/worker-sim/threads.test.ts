/**
 * Tests the proving threads: how they use a task's files, how many are started, and proving with rapidsnark
 * instead.
 */
import { execFileSync } from "node:child_process";
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { open } from "node:fs/promises";
import { availableParallelism, tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";
import { afterAll, describe, expect, onTestFinished, test } from "vitest";
import { circuits, runToCompletion } from "../../src/proofs/built-in/index.ts";
import { openCoreSets } from "../../worker-sim/machine/core-sets.ts";
import { readPoolConfiguration } from "../../worker-sim/pool/configuration.ts";
import { startThreads } from "../../worker-sim/prover/dispatch/threads.ts";
import { proveNatively } from "../../worker-sim/prover/rapidsnark.ts";
import { createProver } from "../../worker-sim/prover/thread-prover.ts";
import { CIRCUITS, circuitFiles, recorded } from "../circuits/index.ts";
import { eventually } from "../support/eventually.ts";

const directory = mkdtempSync(join(tmpdir(), "troika-threads-"));
const CORES = 3;
const threads = startThreads(2, CORES);
afterAll(async () => {
  await threads.close();
  rmSync(directory, { recursive: true });
});

function written(content: string | Buffer): string {
  const path = join(directory, crypto.randomUUID());
  writeFileSync(path, content, { mode: 0o755 });
  return path;
}

function builtIn(name: string, given: object) {
  const circuit = circuits.get(name) ?? expect.unreachable();
  const input = circuit.input.parse(given);
  const { public_inputs } = runToCompletion(circuit.statement({ task_id: "task", input, blinding: "1" }));
  const job = {
    circuit: name,
    task_id: "task",
    input: { ...input, blinding: "1", context: public_inputs.at(-1) },
  };
  return { job, verify: (proof: unknown) => circuit.verify(proof, public_inputs, public_inputs) };
}

const expected = [
  { name: "o", value: null },
  { name: "p", value: "2" },
];
const mul = { circuit: "mul", task_id: "task", input: { p: 2 }, files: circuitFiles("mul"), expected };
const invalid = (message: string) => ({ code: "invalid-input", message: expect.stringContaining(message) });

test("an `input` file adds private signals, and may repeat the task's inline signals", async () => {
  const run = (content: string | Buffer) => threads.run({ ...mul, task_files: { input: written(content) } });
  expect(await run('{"s":3}')).toMatchObject({ public_inputs: ["6", "2"] });
  expect(await run(Buffer.from('\ufeff{"p":"0x2","s":4}', "utf16le"))).toMatchObject({
    public_inputs: ["8", "2"],
  });
  await expect(run('{"p":3,"s":4}')).rejects.toMatchObject(invalid("files.input.p differs from input.p"));
  await expect(run('{"s":12345678901234567890}')).rejects.toMatchObject(
    invalid("files.input.s is 2^53 or larger"),
  );
  await expect(run("s=3")).rejects.toMatchObject(invalid("files.input is not JSON"));
});

test("an unknown input field is reported as unknown, even if its value isn't a number", async () => {
  const run = (input: object) => threads.run({ ...mul, input });
  await expect(run({ id: "user-1", p: 2, s: 3 })).rejects.toMatchObject(invalid('mul has no input "id"'));
  await expect(run({ p: 2, s: "three" })).rejects.toMatchObject(invalid("input.s is not an integer"));
});

test("a `witness` file replaces witness calculation if it matches the task and the key", async () => {
  const witness = join(directory, "witness.wtns");
  const run = async (name: "mul" | "mul3", input: object) => {
    await threads.assist({
      ...mul,
      files: circuitFiles(name),
      input,
      expected: [],
      operation: "write-witness",
      path: witness,
    });
    return threads.run({ ...mul, task_files: { witness } });
  };
  expect(await run("mul", { p: 2, s: 5 })).toMatchObject({ public_inputs: ["10", "2"] });
  await expect(run("mul", { p: 3, s: 5 })).rejects.toMatchObject(invalid("signal p differs from"));
  await expect(run("mul3", { p: 2, s: 5 })).rejects.toMatchObject(invalid("it has 5 signals"));
  const taskFiles = { witness: written(readFileSync(witness).subarray(0, -1)) };
  await expect(threads.run({ ...mul, task_files: taskFiles })).rejects.toMatchObject(
    invalid("files.witness is truncated"),
  );
});

/**
 * Returns whether an OS thread is a Node worker. The process has other threads too, which may exit at any
 * time.
 */
function isWorkerThread(task: string): boolean {
  try {
    return readFileSync(`/proc/self/task/${task}/comm`, "utf8") === "WorkerThread\n";
  } catch {
    return false;
  }
}

test("helpers prove different witnesses in a thread's reused buffers", async () => {
  const faults: string[] = [];
  const own = startThreads(1, CORES, { onFault: (circuit) => faults.push(circuit) });
  onTestFinished(own.close);
  const witness = join(directory, "reused.wtns");
  for (const leaves of [["01", "02", "03"], ["04"], ["05", "06"], ["07"]]) {
    const { job, verify } = builtIn("merkle", { leaves });
    await own.assist({ ...job, operation: "write-witness", path: witness });
    const result = await own.run({ ...job, task_files: { witness } });
    expect(verify(result.type === "proved" && result.proof)).toEqual({ valid: true });
  }
  expect(faults).toEqual([]);
});

test.runIf(process.platform === "linux")(
  "a proof gets one helper thread per idle core, and later proofs reuse those helpers",
  async () => {
    const count = () => readdirSync("/proc/self/task").filter(isWorkerThread).length;
    const { job, verify } = builtIn("merkle", { leaves: ["01"] });
    const own = startThreads(2, CORES);
    onTestFinished(own.close);
    await Promise.all([
      own.run({ ...mul, input: CIRCUITS.mul.input }),
      own.run({ ...mul, input: CIRCUITS.mul.input }),
    ]);
    const before = count();
    // A job that reads its input from a pipe occupies the first thread and one core until we write to the
    // pipe.
    const input = join(directory, "pipe");
    execFileSync("mkfifo", [input]);
    const blocked = own.run({ ...mul, task_files: { input } });
    const pipe = await open(input, "w");
    const beside = await own.run(job);
    expect(count()).toBe(before + CORES - 2);
    await pipe.writeFile('{"s":3}').finally(() => pipe.close());
    await blocked;
    const alone = await own.run(job);
    expect(count()).toBe(before + CORES - 1);
    for (const result of [beside, alone])
      expect(verify(result.type === "proved" && result.proof)).toEqual({ valid: true });
  },
);

test("a time limit starts only once the thread has started, and so does that of its replacement", () => {
  const starts = written("");
  const slowStart = `${written("")}.cjs`;
  writeFileSync(
    slowStart,
    `if (!require("node:worker_threads").isMainThread) {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300);
      require("node:fs").appendFileSync(${JSON.stringify(starts)}, "+");
    }`,
  );
  const script = `(async () => {
    const [module, starts, job] = process.argv.slice(1);
    const threads = (await import(module)).startThreads(1, 1, { off: true });
    for (const isOverdue of [true, false]) {
      const withinLimit = (run) => {
        console.log(fs.readFileSync(starts, "utf8"));
        const overdue = new AbortController();
        const running = run(overdue.signal);
        if (isOverdue) overdue.abort();
        return running;
      };
      console.log(await threads.assist({ ...JSON.parse(job), withinLimit }).then(() => "written", ({ name }) => name));
    }
    await threads.close();
  })()`;
  const module = new URL("../../worker-sim/prover/dispatch/threads.ts", import.meta.url).href;
  const job = JSON.stringify({
    ...mul,
    input: CIRCUITS.mul.input,
    operation: "write-witness",
    path: written(""),
  });
  const output = execFileSync(process.execPath, ["-r", slowStart, "-e", script, module, starts, job]);
  expect(`${output}`).toBe("+\nAbortError\n++\nwritten\n");
});

// The next three tests guard against crashes caused by rare races. The crashes are hard to reproduce, so the
// tests check for their preconditions instead. For the first one, see nodejs/node#53238.
test("thread modules don't use top-level await, which can crash the pool when a thread is terminated", async () => {
  const directory = fileURLToPath(new URL("../..", import.meta.url));
  const { errors } = await build({
    entryPoints: [
      join(directory, "worker-sim/prover/thread/main.ts"),
      join(directory, "prover/runtime/helper.ts"),
    ],
    bundle: true,
    platform: "node",
    format: "esm",
    supported: { "top-level-await": false },
    outdir: "unused",
    write: false,
    logLevel: "silent",
  }).catch((failure) => failure);
  expect(errors).toEqual([]);
});

test("threads require no ES module with a default export, which aborts the pool if the thread is terminated", () => {
  // The last thread imports the modules that the pool's threads load only on demand.
  const script = `(async () => {
    const [prover, job] = process.argv.slice(1);
    const threads = (await import(prover + "dispatch/threads.ts")).startThreads(1, 2);
    console.log((await threads.run(JSON.parse(job))).type);
    await threads.close();
    new worker_threads.Worker(\`(async () => {
      await (await import("\${prover}thread/snarkjs.ts")).loadSnarkjs();
      await import("\${prover}thread/noir-witness.ts");
      await import("\${prover}../../prover/recompiler/recompile.ts");
      console.log("imported");
    })()\`, { eval: true });
  })()`;
  const preload = fileURLToPath(new URL("required-modules.cjs", import.meta.url));
  const prover = new URL("../../worker-sim/prover/", import.meta.url).href;
  const { job } = builtIn("preimage", { preimage: ["1", "2"] });
  const output = execFileSync(process.execPath, ["-r", preload, "-e", script, prover, JSON.stringify(job)]);
  expect(`${output}`).toBe("required thread/main.ts: handleJob\nproved\nimported\n");
});

test("V8 doesn't garbage-collect WebAssembly code during proofs, which can crash the pool", () => {
  const install = JSON.stringify(new URL("../mutation/install.ts", import.meta.url));
  const script = `(async () => {
    if (process.env.MUTATION) (await import(${install})).install(process.env.MUTATION);
    const threads = (await import(process.argv[1])).startThreads(1, 1);
    v8.setFlagsFromString("--stress-wasm-code-gc --trace-wasm-code-gc");
    console.log((await threads.run(JSON.parse(process.argv[2]))).type);
    await threads.close();
  })()`;
  const module = new URL("../../worker-sim/prover/dispatch/threads.ts", import.meta.url).href;
  const { job } = builtIn("preimage", { preimage: ["1", "2"] });
  const output = `${execFileSync(process.execPath, ["-e", script, module, JSON.stringify(job)])}`;
  // Match only the start of a garbage collection. A harmless one may have started while the modules were
  // loading, before any thread existed, and its end can still appear in the trace.
  expect(output.match(/Starting GC|proved/g)).toEqual(["proved"]);
});

test.runIf(process.platform === "linux")(
  "the prover's compiled code doesn't grow with each low-memory garbage collection",
  () => {
    const script = `(async () => {
    const threads = (await import(process.argv[1])).startThreads(1, 1);
    const prove = () => threads.run(JSON.parse(process.argv[2]));
    const session = new (require("node:inspector/promises").Session)();
    session.connect();
    const code = () => fs.readFileSync("/proc/self/smaps", "utf8").matchAll(/ rwxp .*\\nSize: +(\\d+)/g);
    for (let round = 0; round < 7; round++) {
      await session.post("HeapProfiler.collectGarbage");
      await prove();
      console.log([...code()].reduce((sum, [, kb]) => sum + Number(kb), 0));
    }
    await threads.close();
  })()`;
    const module = new URL("../../worker-sim/prover/dispatch/threads.ts", import.meta.url).href;
    const { job } = builtIn("preimage", { preimage: ["1", "2"] });
    const output = `${execFileSync(process.execPath, ["-e", script, module, JSON.stringify(job)])}`;
    const codeKb = output.trim().split("\n").map(Number);
    expect(Number(codeKb[6]) - Number(codeKb[1])).toBeLessThan(2_000);
  },
);

describe("proving with rapidsnark", () => {
  const scratch = join(directory, "scratch");
  const SNARKJS = fileURLToPath(new URL("../../node_modules/snarkjs/build/cli.cjs", import.meta.url));
  function program(script: string) {
    const env = { ...process.env, NODE: process.execPath, SNARKJS };
    return { program: written(`#!/bin/sh\n${script}\n`), scratch, env };
  }
  const job = { ...mul, input: CIRCUITS.mul.input };
  const { signal } = new AbortController();

  test("a built-in circuit is proved, and its witness file is deleted afterward", async () => {
    const rapidsnark = program('touch "$0.ran"; exec "$NODE" "$SNARKJS" groth16 prove "$@"');
    const prover = createProver({ threads: 1, rapidsnark });
    const { job, verify } = builtIn("preimage", { preimage: ["1", "2"] });
    expect(verify((await prover.prove(job).finally(prover.close)).proof)).toEqual({ valid: true });
    expect([existsSync(`${rapidsnark.program}.ran`), readdirSync(scratch)]).toEqual([true, []]);
  });

  test("rapidsnark's failures are reported", async () => {
    const failing = program("echo no memory >&2; exit 3");
    await expect(proveNatively(failing, threads.assist, job, signal)).rejects.toMatchObject({
      code: "exit-3",
      retryable: true,
      message: "RAPIDSNARK failed. no memory",
    });
  });

  // The following tests are modeled on main_prover.cpp and prover.cpp in iden3/rapidsnark 0.0.1 to 0.0.8.
  test("output without a curve field is accepted, with or without the NUL padding of rapidsnark 0.0.7", async () => {
    const { job, verify } = builtIn("preimage", { preimage: ["1", "2"] });
    const made = await threads.run(job);
    if (made.type !== "proved") expect.unreachable();
    const { pi_a, pi_b, pi_c } = made.proof;
    for (const padding of ["", "\0"]) {
      const proof = JSON.stringify({ pi_a, pi_b, pi_c, protocol: "groth16" }).padEnd(810, padding);
      const signals = JSON.stringify(made.public_inputs).padEnd(82 * made.public_inputs.length + 4, padding);
      const copying = program(`cp "${written(proof)}" "$3"; cp "${written(signals)}" "$4"`);
      const result = await proveNatively(copying, threads.assist, job, signal);
      expect([verify(result.proof), result.public_inputs]).toEqual([{ valid: true }, made.public_inputs]);
    }
  });

  test("an invalid proof fails the attempt", async () => {
    const { proof, public_inputs } = recorded("mul");
    const files = [{ ...proof, pi_c: proof.pi_a }, public_inputs].map((part) =>
      written(JSON.stringify(part)),
    );
    const copying = program(`cp "${files[0]}" "$3"; cp "${files[1]}" "$4"`);
    await expect(proveNatively(copying, threads.assist, job, signal)).rejects.toThrow("does not satisfy");
  });

  test.runIf(availableParallelism() > 1 && openCoreSets(1))(
    "concurrent proofs are pinned to different cores",
    async () => {
      const coreSets = openCoreSets(1);
      const telling = {
        ...program("grep Cpus_allowed_list /proc/self/status >&2; exit 1"),
        core_sets: coreSets,
      };
      const coresOf = () =>
        proveNatively(telling, threads.assist, job, signal).catch(({ message }) => message);
      const lists = await coreSets?.(async ([, , taken]) => [taken, await coresOf()]);
      expect(lists?.[1]).toMatch(/list:\s+\d+$/);
      expect(lists?.[1].split(/\s/).at(-1)).not.toBe(lists?.[0]);
    },
  );

  test.each([
    ["too little memory", "echo Error: std::bad_alloc >&2; exit 1", "exit-1", "machine"],
    [
      "too little address space",
      "echo Error: mmap failed: Cannot allocate memory >&2; exit 1",
      "exit-1",
      "machine",
    ],
    ["a full disk, which it does not notice,", 'touch "$3" "$4"', "no-proof", "machine"],
    ["a processor without its instructions", "ulimit -c 0; kill -ILL $$", "killed-SIGILL", "machine"],
    ["a damaged key", "echo Error: Invalid section size >&2; exit 1", "exit-1", "task"],
  ])("a failure caused by %s is attributed correctly", async (_, script, code, fault) => {
    await expect(proveNatively(program(script), threads.assist, job, signal)).rejects.toMatchObject({
      code,
      fault,
    });
  });

  test("rapidsnark is stopped when its task is aborted", async () => {
    const slow = program('touch "$0.ran"; sleep 600');
    const abort = new AbortController();
    const proving = proveNatively(slow, threads.assist, job, abort.signal);
    await eventually("it runs", () => existsSync(`${slow.program}.ran`));
    abort.abort();
    await expect(proving).rejects.toMatchObject({ name: "AbortError" });
    expect(readdirSync(scratch)).toEqual([]);
  });

  test("the pool doesn't start unless RAPIDSNARK points to an executable", () => {
    expect(readPoolConfiguration({ RAPIDSNARK: process.execPath }).rapidsnark).toBe(process.execPath);
    for (const RAPIDSNARK of [directory, join(directory, "none")]) {
      expect(() => readPoolConfiguration({ RAPIDSNARK })).toThrow("must be the path of an executable");
    }
  });
});

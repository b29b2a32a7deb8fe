/**
 * Tests how the pool prepares a witness command's input and checks its output. The tests that need a real
 * circom calculator are in witness-command.system.test.ts.
 */

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, expect, test } from "vitest";
import { FIELD_ORDER } from "../../../src/proofs/encoding/field.ts";
import { calculateWitness } from "../../../worker-sim/commands/witness-command.ts";
import { handleJob } from "../../../worker-sim/prover/thread/main.ts";
import type { ThreadJob } from "../../../worker-sim/prover/thread-job.ts";
import { circuitFiles } from "../../circuits/index.ts";

const directory = mkdtempSync(join(tmpdir(), "troika witness "));
const at = (name: string) => join(directory, name);
/**
 * Runs a proving thread's code in the current thread, because `npm run mutate` can't inject faults into other
 * threads.
 */
const write = (job: ThreadJob, path: string) => handleJob({ ...job, operation: "write-witness", path });
const { zkey, wasm } = circuitFiles("mul");
const JOB = { circuit: "mul", task_id: "a", input: { p: 2, s: 3 }, files: { zkey, wasm } };

beforeAll(async () => void (await write(JOB, at("finished"))));
afterAll(() => rmSync(directory, { recursive: true }));

/** Runs a fake witness command, which saves a copy of its input and writes the witness for 6 = 2·3. */
function calculate(
  job: Partial<ThreadJob>,
  script = 'cp "$0" ../seen; cp ../finished "$1"',
): Promise<string> {
  return calculateWitness({
    command: { witness: ["sh", "-c", script, "{input}", "{witness}"], grace_s: 1, disk_gb: 1 },
    job: { ...JOB, ...job },
    files: JOB.files,
    threads: { assist: async (order) => void (await handleJob(order)) },
    launch: {
      directory: mkdtempSync(at("attempt-")),
      env: process.env,
      grace_ms: 1_000,
      disk_bytes_max: 1e9,
      signal: new AbortController().signal,
    },
    onEnded() {},
  });
}

test("a witness command receives its inputs as exact decimal strings, reduced modulo the field order", async () => {
  writeFileSync(at("input.json"), '{"s":9007199254740993}');
  await calculate({ input: { p: [true, "-3", "0x10"] }, task_files: { input: at("input.json") } });
  expect(JSON.parse(readFileSync(at("seen"), "utf8"))).toEqual({
    p: ["1", String(FIELD_ORDER - 3n), "16"],
    s: "9007199254740993",
  });
});

test("a command's witness is rejected unless it matches the task's public signals", async () => {
  const stating = (value: string) =>
    calculate({
      expected: [
        { name: "out", value: null },
        { name: "p", value },
      ],
    });
  expect(readFileSync(await stating("2"))).toEqual(readFileSync(at("finished")));
  await expect(stating("5")).rejects.toMatchObject({
    code: "invalid-input",
    message: expect.stringContaining("the public signal p differs from"),
  });
});

// These two files come from sources/invoice.circom, compiled by circom 2.3.0 with `--sanity_check 3`.
const caseFile = (name: string) => fileURLToPath(new URL(`../../circuits/cases/${name}`, import.meta.url));
const INVOICE = { id: 7, fee: [5, 2], lines: [20, 3, 4, 5], people: 3, pick: 1, salt: 5 };

test.for([
  [{ lines: [1, 13, 1, 1] }, /^a constraint failed: Assert Failed\. .* line: 34/],
  [{ pick: 5 }, /: An array index is out of bounds\. .* line: 45/],
  [{ pick: -1 }, /: An array index is out of bounds\. .* line: 45/],
  [{ people: 0 }, /: Division by zero\. .* line: 43/],
  [{ pick: 99999999999 }, /: An array index is out of bounds\.$/],
] as const)("circom 2.3's wasm blames the input %j in words", async ([changes, message]) => {
  const files = { zkey, wasm: caseFile("invoice.sanity3.wasm") };
  expect(await write({ ...JOB, files, input: { ...INVOICE, ...changes } }, at("none"))).toMatchObject({
    code: "invalid-input",
    message: expect.stringMatching(message),
  });
});

test("the errors of circom 2.3's C++ calculator blame the input, and leave out the circuit's log", async () => {
  const failures: { stdout: string; stderr: string }[] = JSON.parse(
    readFileSync(caseFile("invoice.sanity3.native-failures.json"), "utf8"),
  );
  expect(failures).toHaveLength(4);
  for (const { stdout, stderr } of failures) {
    writeFileSync(at("stdout"), stdout);
    writeFileSync(at("stderr"), stderr);
    await expect(calculate({}, "cat ../stdout; cat ../stderr >&2; kill -ABRT $$")).rejects.toMatchObject({
      code: "invalid-input",
      message: stdout.trim().split("\n").at(-1),
    });
  }
});

test("a wrong witness for PLONK fails as no-proof, and not as a crash", async () => {
  const content = readFileSync(at("finished"));
  // The last signal is s, so this claims that 6 = 2·4.
  content[content.length - 32] = 4;
  writeFileSync(at("wrong"), content);
  const files = circuitFiles("mul", { protocol: "plonk", curve: "bn128" });
  const job = { ...JOB, files, task_files: { witness: at("wrong") } };
  const made = await handleJob({ ...job, operation: "prove-with-snarkjs", is_fallback: false, cores: 1 });
  expect(made).toMatchObject({ type: "failed", code: "no-proof", unsatisfiedKey: true });
});

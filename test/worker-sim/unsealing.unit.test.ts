/**
 * Tests the prover wrapper that decrypts a sealed task's input and encrypts its result.
 * test/cluster/sealed.test.ts covers sealed tasks end to end.
 */
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import {
  existsSync,
  linkSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { open } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buffer, text } from "node:stream/consumers";
import { expect, onTestFinished, test, vi } from "vitest";
import { decryptStream, streamOf } from "../../src/client/age.ts";
import { newIdentity, seal } from "../../src/client/sealed.ts";
import type { Abi } from "../../src/proofs/systems/noir/abi.ts";
import type { ProofJob } from "../../worker-sim/contract/proof-job.ts";
import type { Prover } from "../../worker-sim/contract/prover.ts";
import { unsealingProver } from "../../worker-sim/sealed/unsealing.ts";

const { identity, recipient } = await newIdentity();
const body = await seal("echo", { input: { secret: 1 } }, { recipient, result_to: recipient });
const job: ProofJob = { circuit: "echo", task_id: "task", input: body.input, sealed: body.sealed };
const PROVED = { proof: {}, public_inputs: [], duration_ms: 0 };

/**
 * Proves a sealed job with `prove`. In the result, `told` lists what the pool would report to the cluster in
 * heartbeats.
 */
async function proveWith(prove: Prover["prove"], given = job, abi?: Abi) {
  const told: unknown[] = [];
  const nothing = async (): Promise<void> => undefined;
  const turn = {
    slot: nothing,
    begin: nothing,
    limit: () => undefined,
    end() {},
    worksIn() {},
    aside: <Result>(_: unknown, run: () => Promise<Result>) => run(),
    beginChecks() {},
    loads() {},
    proved: () => void told.push("the time limit ends"),
    stalled: (note?: string) => void told.push(note),
  };
  const prover = unsealingProver(
    { circuits: [], takesTurn: () => true, prove, close: nothing },
    {
      identities: new Map([[recipient, identity]]),
      logs_errors: false,
      circuits: new Map([[given.circuit, { isExternal: abi === undefined, abi }]]),
    },
  );
  return { ...(await prover.prove(given, { turn, onProgress: (share) => void told.push(share) })), told };
}

test("a prover's progress and its reason for stalling aren't revealed to the cluster", async () => {
  const { told } = await proveWith(async (_, options) => {
    options?.onProgress?.(0.731059);
    options?.turn?.stalled("https://example.com/secret does not answer", "server");
    return PROVED;
  });
  expect(told).toEqual(["A download is waiting for its server."]);
});

test("a sealed Noir task fails if its return value differs from the expected value in its encrypted input", async () => {
  const abiType = { kind: "array", length: 2, type: { kind: "field" } } as const;
  const abi: Abi = { parameters: [], return_type: { abi_type: abiType, visibility: "public" } };
  const { input, sealed } = await seal(
    "echo",
    { input: { return: [null, "0x29"] } },
    { recipient, public: [] },
  );
  const returning = (...publicInputs: string[]) =>
    proveWith(async () => ({ ...PROVED, public_inputs: publicInputs }), { ...job, input, sealed }, abi);
  expect((await returning("7", "41")).public_inputs).toEqual(["7", "41"]);
  await expect(returning("41", "40")).rejects.toMatchObject({ code: "invalid-input", retryable: false });
});

test("a result survives a temporarily full disk, and only its encrypted copy remains", async () => {
  const directory = mkdtempSync(join(tmpdir(), "troika-unsealing-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const [plain, witness] = [join(directory, "output"), randomBytes(2_500_000)];
  writeFileSync(plain, witness);
  const file = await open(plain);
  const write = vi.spyOn(Object.getPrototypeOf(file), "write");
  write.mockRejectedValueOnce(Object.assign(new Error("full"), { code: "ENOSPC" }));
  onTestFinished(() => write.mockRestore());
  await file.close();
  const { output = "", told } = await proveWith(async () => ({ ...PROVED, output: plain }));
  expect(told).toEqual(["the time limit ends", "The pool is waiting for disk space to encrypt the result."]);
  const opened = await buffer(await decryptStream(streamOf(new Blob([readFileSync(output)])), [identity]));
  expect(opened.equals(witness)).toBe(true);
  expect(readdirSync(directory)).toEqual(["output.age"]);
});

test("sealing a result doesn't modify other hard links to it", async () => {
  const directory = mkdtempSync(join(tmpdir(), "troika-unsealing-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, "kept"), "the witness");
  linkSync(join(directory, "kept"), join(directory, "output"));
  const { output = "" } = await proveWith(async () => ({ ...PROVED, output: join(directory, "output") }));
  const opened = await text(await decryptStream(streamOf(new Blob([readFileSync(output)])), [identity]));
  expect([opened, readFileSync(join(directory, "kept"), "utf8")]).toEqual(["the witness", "the witness"]);
});

test("a directory result is sealed as a tar file, and then removed", async () => {
  const directory = mkdtempSync(join(tmpdir(), "troika-unsealing-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const plain = join(directory, "output");
  mkdirSync(join(plain, "part"), { recursive: true });
  const contents = [700_000, 3, 1_500_000].map((bytes) => randomBytes(bytes));
  for (const [nth, content] of contents.entries()) writeFileSync(join(plain, "part", String(nth)), content);
  const { output = "" } = await proveWith(async () => ({ ...PROVED, output: plain }));
  const input = await buffer(await decryptStream(streamOf(new Blob([readFileSync(output)])), [identity]));
  expect(execFileSync("tar", ["-xOf", "-"], { input, maxBuffer: 1e7 }).equals(Buffer.concat(contents))).toBe(
    true,
  );
  expect(existsSync(plain)).toBe(false);
});

test.each([
  [["tx.amount"], { tx: { amount: 1, key: 2 }, "tx.salt": 3 }, { tx: { amount: 1 } }],
  [["tx[0].amount"], { tx: [{ amount: [1], key: 2 }], txs: 3 }, { tx: [{ amount: [1] }] }],
  [["p"], { "p.x": 1, "p[1]": { y: 2 }, pp: 3 }, { "p.x": 1, "p[1]": { y: 2 } }],
  [["p.x", "p.y"], { p: [1, 2] }, { p: [1, 2] }],
  [["pair.0.x"], { pair: [{ x: 1 }] }, { pair: [{ x: 1 }] }],
])(
  "with the public inputs %j, only the matching parts of a nested input stay unencrypted",
  async (names, input, clear) => {
    expect((await seal("echo", { input }, { recipient, public: names })).input).toEqual(clear);
  },
);

/**
 * Tests SP1 and RISC Zero tasks from registration through to checking the expected output, using throwaway
 * keys.
 */
import { afterAll, beforeAll, expect, test } from "vitest";
import type { LeaseOffer } from "../../src/api/workers.ts";
import { risc0Versions } from "../../src/proofs/systems/risc0/system.ts";
import { plonkWrap, sp1Versions } from "../../src/proofs/systems/sp1/wraps.ts";
import {
  flipped,
  refusedSp1Proofs,
  risc0Fixture,
  risc0Listing,
  sp1Fixture,
  ZKVM_WORKER,
} from "../proofs/registered/fixtures.ts";
import { type Cluster, ready, startCluster } from "./harness.ts";

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster({}, ZKVM_WORKER);
  await ready(cluster);
});
afterAll(() => cluster.stop());

interface Program {
  readonly name: string;
  readonly definition: object;
  readonly proof: Readonly<Record<string, string>>;
  /** The proof as the task stores it. The program's output goes in a separate field. */
  readonly stored: object;
  readonly output: string;
  readonly public_inputs: readonly string[];
  readonly refused: readonly (readonly [changed: object, reason: string])[];
}

const NO_PAIRING = "the pairing equation does not hold";

function sp1(version: string): Program {
  const { program_vkey, proof, public_values, public_inputs } = sp1Fixture(version);
  const forged = version === "6.1" ? refusedSp1Proofs() : [];
  return {
    name: `sp1-${version}`,
    definition: { system: "sp1", program_vkey, versions: [version] },
    proof: { proof, public_values },
    stored: { proof },
    output: public_values,
    public_inputs,
    refused: [
      [{ proof: flipped(proof, 0) }, "unknown selector 0x"],
      [{ proof: flipped(proof, -1) }, "pi_c is not on the curve"],
      [{ proof: "0x" }, "SP1_PROVER=mock"],
      [{ public_values: flipped(public_values, 0) }, NO_PAIRING],
      ...forged.map(({ proof, reason }) => [{ proof }, reason] as const),
    ],
  };
}

function risc0(version: string): Program {
  const { image_id, seal, journal, public_inputs } = risc0Fixture(version);
  return {
    name: `risc0-${version}`,
    definition: { system: "risc0", image_id, versions: risc0Listing(version) },
    proof: { seal, journal },
    stored: { seal },
    output: journal,
    public_inputs,
    refused: [
      [{ seal: flipped(seal, 0) }, "unknown selector 0x"],
      [{ seal: flipped(seal, -1) }, "pi_c is not on the curve"],
      [{ seal: `0xffffffff${seal.slice(10)}` }, "RISC0_DEV_MODE"],
      [{ seal: `${seal}00` }, "must be 260 bytes, but this one is 261"],
      [{ journal: flipped(journal, 0) }, NO_PAIRING],
    ],
  };
}

async function register({ name, definition }: Pick<Program, "name" | "definition">): Promise<void> {
  const path = `/api/v1/circuits/${name}`;
  const put = await cluster.json(path, { method: "PUT", body: JSON.stringify(definition) });
  expect(put.status, put.text).toBe(201);
  const worker = { worker_id: name, boot_id: "boot", max_concurrent_tasks: 2 };
  await cluster.post("/api/v1/workers", { ...worker, circuits: [{ name, vk_hash: put.body.vk_hash }] });
}

async function take(name: string): Promise<LeaseOffer> {
  const pull = { boot_id: "boot", wait: 10 };
  const pulled = await cluster.post<{ leases: LeaseOffer[] }>(`/api/v1/workers/${name}/pull`, pull);
  const [lease] = pulled.body.leases;
  if (lease === undefined) throw new Error(`no lease: ${pulled.text}`);
  return lease;
}

test.each([
  ...sp1Versions.map(({ version }) => sp1(version)),
  ...risc0Versions.map(({ version }) => risc0(version)),
])(
  "a $name proof is accepted if it has the expected output, and rejected after any tampering",
  async (program) => {
    const { name, proof, stored, output, public_inputs, refused } = program;
    await register(program);
    const complete = async (expected: object) => {
      const submission = { input: { n: 1 }, expect: expected, max_attempts: 1 };
      const task = await cluster.post(`/api/v1/tasks/${name}`, submission);
      expect(task.status, task.text).toBe(202);
      const { lease_id } = await take(name);
      const done = await cluster.post(`/api/v1/leases/${lease_id}/complete`, { worker_id: name, proof });
      return { done, task: (await cluster.json(`/api/v1/tasks/${task.body.task_id}`)).body };
    };
    const accepted = await complete({ prefix: output.slice(0, 10) });
    expect(accepted.done.status, accepted.done.text).toBe(200);
    expect(accepted.task).toMatchObject({ status: "completed", proof: stored, public_values: output });
    const calldata = await cluster.json(`/api/v1/tasks/${accepted.task.task_id}/proof?file=calldata`);
    expect(calldata.body.detail).toContain("already in the format that their contracts expect");
    const unexpected = await complete({ prefix: "0xffffffffff" });
    expect([unexpected.done.status, unexpected.done.body.code]).toEqual([422, "proof-invalid"]);
    expect(unexpected.task).toMatchObject({ status: "failed" });

    for (const [changed, reason] of refused) {
      const check = { circuit: name, proof: { ...proof, ...changed }, public_inputs };
      const { body } = await cluster.post("/api/v1/proofs/verify", check);
      expect(body).toMatchObject({ valid: false, reason: expect.stringContaining(reason) });
    }
  },
);

test.for([
  ["an unknown SP1 version", sp1("6.1"), "proof", "0x01020304"],
  ["SP1's other wrap", sp1("6.1"), "proof", `0x${plonkWrap.versions[0]?.selector}`],
  ["SP1's mock mode", sp1("6.1"), "proof", "0x"],
  ["an unknown RISC Zero version", risc0("3.2"), "seal", "0x01020304"],
  ["RISC Zero's development mode", risc0("3.2"), "seal", "0xffffffff"],
  ["an unwrapped seal", risc0("3.2"), "seal", `0x${"ab".repeat(2_000)}`],
] as const)("a prover that uses %s can't fail a task", async ([, { definition, proof }, field, selector]) => {
  const name = `wrong-${field}-${selector.slice(0, 10)}`;
  await register({ name, definition });
  const complete = async (delivered: object) => {
    const { lease_id } = await take(name);
    return cluster.post(`/api/v1/leases/${lease_id}/complete`, { worker_id: name, proof: delivered });
  };
  const { task_id } = (await cluster.post(`/api/v1/tasks/${name}`, { input: {}, max_attempts: 1 })).body;
  expect((await complete({ ...proof, [field]: selector })).body.code).toBe("proof-invalid");
  const { body } = await cluster.json(`/api/v1/tasks/${task_id}`);
  expect(body).toMatchObject({ status: "pending", attempts_spent: 0 });
  expect((await complete(proof)).body).toMatchObject({ task_id, status: "completed" });
});

test("a large input can be passed by URL and hash, and is deduplicated across URLs", async () => {
  const { definition } = sp1("6.1");
  await register({ name: "large", definition });
  const submit = (input: object) => cluster.post("/api/v1/tasks/large", { input });
  const file = { url: "https://files.example/a?signature=1", sha256: "a".repeat(64), bytes: 50_000_000 };
  const first = await submit(file);
  expect(first.status, first.text).toBe(202);
  const again = await submit({ ...file, url: "https://files.example/a?signature=2" });
  expect([again.status, again.body.task_id]).toEqual([200, first.body.task_id]);
  expect((await submit({ ...file, sha256: "b".repeat(64) })).status).toBe(202);
  expect((await take("large")).input).toEqual({ ...file, url: "https://files.example/a?signature=2" });
  for (const wrong of [
    { ...file, url: "http://files.example/a" },
    { ...file, sha256: "a" },
    { ...file, bytes: 1_000_000_001 },
    { url: file.url, sha256: file.sha256 },
    { ...file, name: "a" },
  ]) {
    const { status, body } = await submit(wrong);
    expect([status, body.detail]).toEqual([
      400,
      expect.stringContaining("input refers to a file, so it must have"),
    ]);
  }
});

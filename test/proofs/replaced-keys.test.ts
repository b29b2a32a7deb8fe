/** Tests that replacing a built-in circuit's key changes the content hash of its tasks. */
import { createHash } from "node:crypto";
import { expect, test } from "vitest";
import type { Circuit } from "../../src/proofs/built-in/circuit.ts";
import { groth16Circuit } from "../../src/proofs/built-in/groth16-circuit.ts";
import { circuits } from "../../src/proofs/built-in/index.ts";
import { taskCircuit } from "../../src/router/circuits/lookup.ts";
import { newTask } from "../../src/router/submissions/new-task.ts";
import { trapdoor } from "./trapdoor.ts";

async function contentHashOf(circuit: Circuit): Promise<string> {
  const request = {
    circuit: taskCircuit(circuit),
    input: { n: 1 },
    options: { priority: 0 },
    holds: [],
    pointer: "",
  };
  const task = await newTask(
    { ...request, task_id: "t", blinding: "1", statement: { public_inputs: [] } },
    1,
  );
  return task.content_hash;
}

function unused(): never {
  throw new Error("hashing a task needs neither a statement nor a witness");
}

test.each([...circuits.values()])(
  "$name matches stored tasks only while it has its original key",
  async (circuit) => {
    const stored = createHash("sha256").update(`${circuit.name}\n{"n":1}`).digest("hex");
    expect(await contentHashOf(circuit)).toBe(stored);
    const { key } = trapdoor(circuit.signals.length);
    const replaced = groth16Circuit({ ...circuit, verifying_key: key, statement: unused, witness: unused });
    expect(await contentHashOf(replaced)).not.toBe(stored);
  },
);

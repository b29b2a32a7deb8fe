// Tests the verifier in its production runtime, bundled as wrangler would and run by workerd.

import { build } from "esbuild";
import type { Miniflare } from "miniflare";
import { afterAll, beforeAll, expect, test } from "vitest";
import { oneWorker } from "../support/one-worker.ts";
import { merkleFixture } from "./fixture.ts";
import { risc0Fixture, sp1Fixture } from "./registered/fixtures.ts";

const fixture = merkleFixture();

const worker = `
  import { runToCompletion, circuits, newBlinding } from "./src/proofs/built-in/index.ts";
  import { circuitDefinition, registeredVerifier } from "./src/proofs/registered/index.ts";
  export default {
    async fetch(request) {
      const { definition, task, proof, public_inputs } = await request.json();
      if (definition !== undefined) {
        const verify = registeredVerifier(circuitDefinition.parse(definition));
        return Response.json(verify({ public_inputs: [] }, { proof }));
      }
      const circuit = circuits.get("merkle");
      const statement = runToCompletion(circuit.statement(task));
      const verdict = circuit.verify(proof, public_inputs, statement.public_inputs);
      return Response.json({ statement, verdict, vk_hash: circuit.vk_hash, blinding: newBlinding() });
    },
  };
`;

let workerd: Miniflare;

beforeAll(async () => {
  const bundle = await build({
    stdin: { contents: worker, resolveDir: process.cwd(), loader: "ts" },
    bundle: true,
    format: "esm",
    target: "es2024",
    write: false,
  });
  const [script] = bundle.outputFiles;
  if (script === undefined) throw new Error("esbuild wrote nothing");
  workerd = oneWorker("verifier", script.text);
  await workerd.ready;
});

afterAll(() => workerd.dispose());

function ask(proof: unknown, publicInputs: readonly string[]) {
  const { task_id, input, blinding } = fixture;
  return post({ task: { task_id, input, blinding }, proof, public_inputs: publicInputs });
}

async function post(body: unknown): Promise<Record<string, unknown>> {
  const request = { method: "POST", body: JSON.stringify(body) };
  const response = await workerd.dispatchFetch("http://localhost/", request);
  expect(response.status).toBe(200);
  return (await response.json()) as Record<string, unknown>;
}

test("workerd computes the same statement and accepts the same proof", async () => {
  const response = await ask(fixture.proof, fixture.public_inputs);
  expect(response.statement).toEqual({
    public_inputs: fixture.public_inputs,
    merkle_root: fixture.merkle_root,
  });
  expect(response.verdict).toEqual({ valid: true });
  expect(response.blinding).toMatch(/^[0-9]{60,75}$/);
});

test("workerd rejects a proof whose point A is replaced with C", async () => {
  const response = await ask({ ...fixture.proof, pi_a: fixture.proof.pi_c }, fixture.public_inputs);
  expect(response.verdict).toEqual({ valid: false, reason: "the pairing equation does not hold" });
});

test("a production build rejects zkVM proofs made with the tests' throwaway keys", async () => {
  const { program_vkey, proof, public_values } = sp1Fixture("6.1");
  const sp1 = await post({ definition: { system: "sp1", program_vkey }, proof: { proof, public_values } });
  expect(sp1).toMatchObject({ reason: "the pairing equation does not hold" });
  const { image_id, seal, journal } = risc0Fixture("3.2");
  const risc0 = await post({ definition: { system: "risc0", image_id }, proof: { seal, journal } });
  expect(risc0).toMatchObject({ reason: "the pairing equation does not hold" });
});

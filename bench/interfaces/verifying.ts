/**
 * Verifies proofs over HTTP, against the same verifier in this process. The repository has no real proofs from
 * SP1 or RISC Zero, so their rows need the conformance vectors, in the directory that `VECTORS` names.
 */
import { ok } from "node:assert";
import type { CircuitDefinition } from "../../src/api/circuits.ts";
import { bbWasm, mclWasm } from "../../src/dashboard/build.ts";
import { curves, installCurve } from "../../src/proofs/curves/index.ts";
import { onMcl } from "../../src/proofs/curves/mcl.ts";
import { compileModule } from "../../src/proofs/poseidon/poseidon.ts";
import { circuitDefinition, registeredVerifier } from "../../src/proofs/registered/index.ts";
import { installBb } from "../../src/proofs/systems/noir/bb-wasm.ts";
import { recorded, SCHEMES } from "../../test/circuits/index.ts";
import { vectorsIn } from "../../test/conformance/vectors.ts";
import { gnarkVector } from "../../test/proofs/gnark/vectors.ts";
import { recorded as recordedNoir } from "../../test/proofs/noir/recorded.ts";
import { timed } from "./costs.ts";
import type { Row } from "./row.ts";

interface Sample {
  readonly definition: object;
  readonly proof: Readonly<Record<string, unknown>>;
  readonly public_inputs: readonly string[];
}

let mcl: Promise<void> | undefined;

/** Gives this process the same fast curves as the Worker. */
function useMcl(): Promise<void> {
  mcl ??= mclWasm().then((wasm) => {
    for (const curve of curves) installCurve(curve, () => onMcl(curve, compileModule(wasm)));
  });
  return mcl;
}

const signalsOf = (values: readonly string[]) => [{ name: "s", count: values.length }];

function verifyRow(system: string, load: () => Sample | Promise<Sample>): Row {
  return {
    name: `verify-${system}`,
    against: "the time of the verifier alone",
    small: 1,
    unit: "proofs",
    // Each proof takes one request, so the slow link would only add its round trip.
    isLocal: true,
    async prepare({ client }, size) {
      const { definition, proof, public_inputs } = await load();
      const circuit = `verify-${system}`;
      await client.circuits.put(circuit, definition as CircuitDefinition);
      await useMcl();
      const verify = registeredVerifier(circuitDefinition.parse(definition));
      const request = {
        circuit,
        proof,
        ...(public_inputs.length > 0 && { public_inputs: [...public_inputs] }),
      };
      const remote = async () => ok((await client.circuits.verify(request)).valid);
      const local = async () => ok(verify({ public_inputs }, request).valid);
      async function msOf(one: () => Promise<void>): Promise<number> {
        const all = async () => {
          for (let done = 0; done < size; done++) await one();
        };
        return (await timed(all)).ms;
      }
      await remote().then(local);
      return { ours: () => msOf(remote), baseline: () => msOf(local) };
    },
  };
}

const circom = SCHEMES.filter(({ curve }) => curve === "bn128").map((scheme) =>
  verifyRow(scheme.protocol, () => {
    const { verifying_key, proof, public_inputs } = recorded("mul", scheme);
    const definition = { system: scheme.protocol, verifying_key, signals: signalsOf(public_inputs) };
    return { definition, proof, public_inputs };
  }),
);

const gnark = ["groth16", "plonk"].map((protocol) =>
  verifyRow(`gnark-${protocol}`, () => {
    const { system, vk, proof, public: witness } = gnarkVector(`0.16-${protocol}-plain`);
    const values = (witness.slice(26).match(/.{64}/g) ?? []).map((word) => String(BigInt(`0x${word}`)));
    return {
      definition: { system, verifying_key: vk, signals: signalsOf(values) },
      proof,
      public_inputs: values,
    };
  }),
);

const noir = verifyRow("noir", async () => {
  installBb(compileModule(await bbWasm()));
  return recordedNoir("evm");
});

const { VECTORS } = process.env;
const zkvms = (VECTORS === undefined ? [] : ["sp1", "risc0"]).map((system) =>
  verifyRow(system, () => {
    const found = vectorsIn(VECTORS ?? "").vectors.findLast(
      ({ definition, expected }) => definition.system === system && expected === "verified",
    );
    ok(found?.output, `${VECTORS} has no valid proof from ${system}`);
    return { definition: found.definition, ...found.output };
  }),
);

export const VERIFYING_ROWS: readonly Row[] = [...circom, ...gnark, noir, ...zkvms];

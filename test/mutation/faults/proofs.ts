/** Faults in the verifiers. */
import { type Mutation, test } from "../mutation.ts";

const BATCH = "test/proofs/batch.test.ts";

export const proofs: readonly Mutation[] = [
  {
    id: "batch-without-weights",
    fault: "two invalid proofs complete their tasks if they arrive together",
    file: "src/proofs/systems/groth16/batch.ts",
    before: "crypto.getRandomValues(new Uint8Array(WEIGHT_BYTES))",
    after: "new Uint8Array(WEIGHT_BYTES)",
    killer: test(BATCH, "on %s, two proofs whose errors cancel fail, and the third does not"),
  },
  {
    id: "any-point-of-the-twist",
    fault: "the router takes points outside the subgroup",
    file: "src/proofs/curves/bn254-mcl.ts",
    before: "inG2: operation(inG2),",
    after: "inG2: () => true,",
    killer: test(
      BATCH,
      "the subgroup check by the endomorphism refuses a point of each prime order of the cofactor",
    ),
  },
  {
    id: "plonk-secret-is-one",
    fault: "a PLONK key with which anyone can forge proofs is registered",
    file: "src/proofs/systems/plonk/setup.ts",
    before: "isSameOrNegated(key.X_2, generators.g2)",
    after: "isSameOrNegated(key.X_2, generators.g1)",
    killer: test("test/proofs/systems.test.ts", "degenerate keys are refused"),
  },
];

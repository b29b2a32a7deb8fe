// A circuit with an empty proof, used to benchmark submitting, leasing and committing tasks without the cost
// of proving. It is available only if BENCH is set, because any worker can complete its tasks.

import * as z from "zod";
import { isObject } from "../../../util/objects.ts";
import { utf8Length } from "../../../util/utf8.ts";
import { taskContext } from "../../encoding/context.ts";
import { verifyingKeyHash } from "../../encoding/verifying-key.ts";
import { difference } from "../../verification/expected.ts";
import { rejectionOf } from "../../verification/malformed.ts";
import { inOneStep } from "../../verification/steps.ts";
import type { Circuit } from "../circuit.ts";
import { contextSignal } from "../groth16-circuit.ts";

const NAME = "noop";
const DATA_BYTES_MAX = 100;
const VK_HASH = verifyingKeyHash(null);

const input = z
  .object({
    data: z
      .string({ error: "must be a string" })
      .refine((text) => utf8Length(text) <= DATA_BYTES_MAX, {
        error: `must be at most ${DATA_BYTES_MAX} bytes`,
      })
      .describe("Any text that makes the content of the task unique."),
  })
  .meta({ examples: [{ data: "1" }] });

export const noop: Circuit = {
  name: NAME,
  circuit_type: "noop",
  description: "Proves nothing. The proof is an empty object. For benchmarks only.",
  vk_hash: VK_HASH,
  verifying_key: null,
  setup: "none",
  signals: [contextSignal],
  input,
  quick: true,
  contradiction: () => inOneStep(() => undefined),
  statement: ({ task_id }) => inOneStep(() => ({ public_inputs: [taskContext(NAME, VK_HASH, task_id)] })),
  witness: () => ({}),
  verifyInSteps: (...given) => inOneStep(() => noop.verify(...given)),
  verify(proof, publicInputs, expected) {
    const error = difference(publicInputs, expected);
    if (error !== undefined) return rejectionOf(error);
    return isEmpty(proof) ? { valid: true } : { valid: false, reason: "the proof is not empty" };
  },
};

function isEmpty(proof: unknown): boolean {
  return isObject(proof) && Object.keys(proof).length === 0;
}

// The proof system for results that Troika stores without verifying, such as STARK receipts, proofs from
// unsupported systems, and witnesses. The result is always a file.

import * as z from "zod";
import { InvalidField } from "../../inputs/invalid-field.ts";
import { refuseMisplacedExpect } from "../../inputs/misplaced-expect.ts";
import { Malformed } from "../../verification/malformed.ts";
import { inOneStep } from "../../verification/steps.ts";
import { commonFields, inputObject } from "../fields.ts";
import type { ProofSystem } from "../system.ts";

const definition = z.strictObject({ system: z.literal("external"), ...commonFields });
/** A reference to the result file. The state machine checks that the prover uploaded it. */
const result = z.object({ file_id: z.string().max(128) });

const NOT_VERIFIED =
  "Troika does not verify these results, so any prover token can complete a task with arbitrary data.";

export const external: ProofSystem<typeof definition> = {
  definition,
  input: inputObject,
  output: z.never({ error: "must be a file, not an object" }),
  capabilities: [],
  check: () => inOneStep(() => ({ binds: [], warnings: [NOT_VERIFIED] })),
  identity: ({ system }) => ({ key: { system } }),
  signalCount: () => 0,
  capability: () => "files",
  statement(_, { input, expect }) {
    refuseMisplacedExpect(input);
    if (expect !== undefined)
      throw new InvalidField(
        "expect",
        "cannot be checked, because Troika does not verify this circuit's results",
      );
    return { public_inputs: [] };
  },
  verifier:
    () =>
    (_, { proof }) =>
      inOneStep(() => {
        const { data } = result.safeParse(proof);
        if (data === undefined)
          throw new Malformed("the proof must be a reference to an uploaded file: {file_id}");
        return { public_inputs: [], proof: data };
      }),
};

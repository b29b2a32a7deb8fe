/** Recognizes the errors with which bb rejects a witness file. */

import { invalidInput, ProverError } from "../../failures/prover-error.ts";

/** Patterns in bb's output, and what each says about the file. The first match wins. */
const FAULTS: readonly (readonly [RegExp, string])[] = [
  [/ACIR witness size/, "it comes from another build of the program"],
  [/Invalid gzip/, "it is truncated or isn't compressed with gzip"],
  [
    /Assertion failed|msgpack|insufficient bytes|parse error|error converting into field/,
    "it is damaged, or isn't a witness of this program",
  ],
];

/**
 * Returns the task's error if `bb prove` seems to have rejected its witness. It doesn't quote bb, which may
 * print parts of the file. A damaged program causes the same errors, so the caller must rule that out.
 */
export function witnessError(circuit: string, error: unknown): ProverError | undefined {
  if (!(error instanceof ProverError) || error.code !== "exit-1" || error.fault !== "task") return undefined;
  const [, fault] = FAULTS.find(([pattern]) => pattern.test(error.message)) ?? [];
  if (fault === undefined) return undefined;
  return invalidInput(
    `bb cannot use the witness file for ${circuit}: ${fault}. Run \`nargo execute\` with the registered program, and send its .gz file unchanged`,
  );
}

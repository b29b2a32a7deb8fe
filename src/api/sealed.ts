/** Schemas for sealed tasks, whose secret inputs the cluster cannot read. */
import * as z from "zod";

/** The largest number of keys that a worker can announce. */
export const RECIPIENTS_MAX = 16;

export const recipient = z.string().regex(/^age1[02-9ac-hj-np-z]{58}$/, {
  error: "must be an age X25519 recipient (a public key that starts with age1)",
});

export const sealed = z
  .strictObject({
    recipient: recipient.describe(
      "The public key to which the envelope is encrypted. Only workers with the matching secret key receive the task.",
    ),
    envelope: z
      .string()
      .regex(/^\s*-----BEGIN AGE ENCRYPTED FILE-----/, {
        error: "must be an ASCII-armored age file, as written by `age --armor`",
      })
      .describe(
        "An armored age file that contains the JSON `{circuit, input, public?, expect?, files?, result_to?}`.",
      ),
  })
  .meta({ id: "Sealed" });
export type Sealed = z.output<typeof sealed>;

/** What a sealed task stores as its input, so that the envelope is counted, kept and erased like any other input. */
export interface SealedInput {
  /** A router of an older version hands out the whole object as the input, so a pool recognises a sealed task by this field's name. */
  readonly troika_envelope: string;
  /** The public inputs, in the form in which any input is stored. */
  readonly input: unknown;
  readonly expect?: unknown;
}

// What an operator registers for a circuit: its verifying key, and where each public signal comes from.

import { z } from "zod";
import { fieldElement } from "../../elements.ts";
import { Malformed } from "../../malformed.ts";
import { commonFields } from "../fields.ts";

/** Of one circuit, each element of a list counted. */
export const SIGNALS_MAX = 256;
const KEY_BYTES_MAX = 64_000;

const signal = z.strictObject({
  // A field of a bus is a signal with a dot in its name.
  name: z
    .string()
    .regex(/^[A-Za-z_$][A-Za-z0-9_$.]{0,63}$/, { error: "must be the name of a circom signal" }),
  from: z
    .enum(["input", "context"])
    .optional()
    .describe(
      "What fixes the signal: the task's input of this name, or the number that binds a proof to its task.",
    ),
  equals: fieldElement.optional().describe("The signal's constant value."),
  count: z.int().positive().max(SIGNALS_MAX).default(1).describe("Length of a signal that is a list."),
});

/** Of the verifying key only the head is looked at here: a key of another protocol is refused with that reason. */
const verifyingKey = z
  .looseObject({ protocol: z.string(), curve: z.string(), nPublic: z.int().nonnegative() })
  .refine((key) => isJsonUpTo(KEY_BYTES_MAX, key), { error: `must have at most ${KEY_BYTES_MAX} bytes` });

export const keyedDefinition = z.strictObject({
  verifying_key: verifyingKey,
  signals: z
    .array(signal)
    .max(SIGNALS_MAX)
    .describe("The public signals in their order. Without `from` and `equals`, the prover determines them."),
  ...commonFields,
});
export type KeyedDefinition = z.output<typeof keyedDefinition>;
export type SignalDefinition = z.output<typeof signal>;

export function checkSignals(signals: readonly SignalDefinition[], count: number): void {
  if (count > SIGNALS_MAX)
    throw new Malformed(`the key has ${count} public signals, the limit is ${SIGNALS_MAX}`);
  const names = new Set<string>();
  for (const { name, from, equals, count } of signals) {
    if (names.has(name)) throw new Malformed(`signal ${name} is listed twice`);
    names.add(name);
    if (from !== undefined && equals !== undefined) {
      throw new Malformed(`signal ${name} has both \`from\` and \`equals\``);
    }
    if (from === "context" && count !== 1) {
      throw new Malformed(`signal ${name} is the context, which is one number, and has a count of ${count}`);
    }
  }
  const described = signals.reduce((sum, { count }) => sum + count, 0);
  if (described !== count) {
    throw new Malformed(`signals describes ${described} public signals, and the key has ${count}`);
  }
}

function isJsonUpTo(bytes: number, value: unknown): boolean {
  try {
    return new TextEncoder().encode(JSON.stringify(value)).length <= bytes;
  } catch {
    // Nested too deeply for the stack.
    return false;
  }
}

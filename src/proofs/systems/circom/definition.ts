// What an operator registers for a circuit: its verifying key, and where each public signal comes from.

import * as z from "zod";
import { utf8Length } from "../../../util/utf8.ts";
import { curveNamed } from "../../curves/index.ts";
import { SIGNALS_MAX } from "../../inputs/bounds.ts";
import { decimalBelow } from "../../inputs/elements.ts";
import { Malformed } from "../../verification/malformed.ts";
import { commonFields, isNestedUpTo } from "../fields.ts";
import type { Dialect, Fields, Protocol } from "./protocol.ts";
import { COMMITMENT_HASHES } from "./protocol.ts";

/**
 * The size limit for a verifying key's JSON, where a BLS12-381 point takes 242 bytes. It is low enough that
 * the key and its signal list fit in one database row.
 */
const KEY_BYTES_MAX = 1_000_000;
/**
 * The nesting limit for a key. Keys need only four levels, but other tools may add deeper fields, so the
 * limit only guards against stack overflows.
 */
const KEY_LEVELS_MAX = 500;

const signal = z.strictObject({
  // Each bus field is a separate signal, listed under its full name, such as p[0].x.
  name: z
    .string()
    .regex(/^[A-Za-z_$][A-Za-z0-9_$.[\]]{0,63}$/, { error: "must be the name of a circom signal" }),
  from: z
    .enum(["input", "context"])
    .optional()
    .describe(
      "Where the signal's value comes from: the task's input with this name, or the number that binds a proof to its task.",
    ),
  equals: decimalBelow(2n ** 255n, "the order of the curve's scalar field")
    .optional()
    .describe("The signal's constant value."),
  count: z.int().positive().max(SIGNALS_MAX).default(1).describe("The length of an array signal."),
});

export const INPUTS_MAX = 256;

/** The schema for a circuit's input list (see input-list.ts). A valid list is at most 26 KB. */
export const inputList = z
  .array(z.strictObject({ name: signal.shape.name, count: z.int().positive().default(1) }))
  .max(INPUTS_MAX);

/**
 * Validates only the key's header fields. A key for the wrong protocol passes this schema, so that a later
 * check can reject it with a clearer error.
 */
const verifyingKeySchema = z
  .looseObject({ protocol: z.string(), curve: z.string(), nPublic: z.int().nonnegative() })
  .refine((key) => isJsonUpTo(KEY_BYTES_MAX, key), { error: `must be at most ${KEY_BYTES_MAX} bytes` });

const keyedDefinition = z.strictObject({
  verifying_key: verifyingKeySchema,
  commitment_hash: z
    .enum(COMMITMENT_HASHES)
    .optional()
    .describe(
      "How gnark's prover hashes commitments, which the key doesn't record. The default is the same as gnark's.",
    ),
  signals: z
    .array(signal)
    .max(SIGNALS_MAX)
    .describe(
      "The public signals, in order. The prover determines those that have neither `from` nor `equals`.",
    ),
  inputs: inputList
    .optional()
    .describe(
      "The names and lengths of all inputs, public and private. They are only displayed and used in error messages. If you omit them, the circuit keeps its current list.",
    ),
  witness_only: z
    .boolean()
    .transform((only) => only || undefined)
    .optional()
    .describe(
      "The circuit has a `zkey` but no `wasm`. Each task supplies a file named `witness`, which pools prove without a command. This cannot be changed after registration.",
    ),
  ...commonFields,
});
export type KeyedDefinition = z.output<typeof keyedDefinition>;
export type SignalDefinition = z.output<typeof signal>;

/** Returns the name of the public signal at this index, such as `Path[2]`. */
export function signalName(signals: readonly SignalDefinition[], index: number): string | undefined {
  let first = 0;
  for (const { name, count } of signals) {
    if (index < first + count) return count === 1 ? name : `${name}[${index - first}]`;
    first += count;
  }
  return undefined;
}

export type KeyedSchema<Name extends string> = z.ZodObject<
  Omit<typeof keyedDefinition.shape, "verifying_key"> & {
    system: z.ZodLiteral<Name>;
    verifying_key: z.ZodType<KeyedDefinition["verifying_key"], KeyedDefinition["verifying_key"]>;
  },
  z.core.$strict
>;

/** Runs `read` inside a zod transform, and reports a `Malformed` error as an issue on the current field. */
export function orIssue(context: z.core.$RefinementCtx, read: () => unknown): unknown {
  try {
    return read();
  } catch (error) {
    if (!(error instanceof Malformed)) throw error;
    context.addIssue({ code: "custom", message: `cannot be read: ${error.message}` });
    return z.NEVER;
  }
}

/**
 * Copies `commitment_hash` into the verifying key, so that `vk_hash` covers it and so that it is available to
 * the browser's verifier, which only has the key.
 */
function withHashInKey(definition: KeyedDefinition, dialect: Dialect | undefined): KeyedDefinition {
  if (!dialect?.hasCommitments(definition.verifying_key)) return definition;
  const { commitment_hash: inKey, ...key } = definition.verifying_key;
  const commitmentHash = definition.commitment_hash ?? COMMITMENT_HASHES.find((name) => name === inKey);
  if (commitmentHash === undefined && inKey !== undefined) return definition;
  return commitmentHash === undefined || commitmentHash === "default"
    ? { ...definition, commitment_hash: "default", verifying_key: key }
    : {
        ...definition,
        commitment_hash: commitmentHash,
        verifying_key: { ...key, commitment_hash: commitmentHash },
      };
}

/**
 * Builds the schema for a protocol's circuit definitions. It normalizes the key, so that the hash doesn't
 * depend on the format in which the key was submitted.
 */
export function definitionOf<Name extends string>({ name, dialect }: Protocol<Name>): KeyedSchema<Name> {
  const object = z.looseObject({});
  const verifyingKey = (dialect
    ? z.union([object, z.string()], {
        error: "must be the key's JSON object, or gnark's binary key in hexadecimal",
      })
    : object
  )
    .transform((given, context): unknown =>
      orIssue(context, () => {
        if (typeof given === "string" && /\.\w+$/.test(given.slice(-16)))
          throw new Malformed("send the contents of the key's file, not its name");
        const key = dialect?.key(given) ?? (given as Fields);
        return { ...key, curve: curveNamed(key.curve)?.name ?? key.curve };
      }),
    )
    .pipe(verifyingKeySchema)
    .describe(
      "The key as snarkjs exports it. For `groth16` and `gnark-plonk`, you can pass gnark's JSON, or `0x` followed by the bytes of its binary file.",
    ) as unknown as typeof verifyingKeySchema;
  const { commitment_hash: _, ...ofSnarkjs } = keyedDefinition.shape;
  const shape = (dialect ? keyedDefinition.shape : ofSnarkjs) as typeof keyedDefinition.shape;
  return z
    .strictObject({ system: z.literal(name), ...shape, verifying_key: verifyingKey })
    .overwrite((definition) => withHashInKey(definition as KeyedDefinition, dialect) as typeof definition)
    .superRefine((definition, context) => {
      const { verifying_key: key, signals } = definition as KeyedDefinition;
      const order = curveNamed(key.curve)?.Fr.ORDER;
      const index = signals.findIndex(({ equals = "0" }) => order !== undefined && BigInt(equals) >= order);
      if (index >= 0)
        context.addIssue({
          code: "custom",
          path: ["signals", index, "equals"],
          message: `must be below the field order ${order}`,
        });
    });
}

export function checkSignals(signals: readonly SignalDefinition[], count: number): void {
  if (count > SIGNALS_MAX)
    throw new Malformed(`the verifying key has ${count} public signals, but the limit is ${SIGNALS_MAX}`);
  const names = new Set<string>();
  for (const { name, from, equals, count } of signals) {
    if (names.has(name)) throw new Malformed(`signal ${name} is listed twice`);
    names.add(name);
    if (from !== undefined && equals !== undefined) {
      throw new Malformed(`signal ${name} can't have both \`from\` and \`equals\``);
    }
    if (from === "context" && count !== 1) {
      throw new Malformed(`signal ${name} holds the context, so its count must be 1, not ${count}`);
    }
  }
  const described = signals.reduce((sum, { count }) => sum + count, 0);
  if (described !== count) {
    throw new Malformed(`signals describes ${described} public signals, but the verifying key has ${count}`);
  }
}

function isJsonUpTo(bytes: number, value: unknown): boolean {
  return isNestedUpTo(KEY_LEVELS_MAX, value) && utf8Length(JSON.stringify(value) ?? "") <= bytes;
}

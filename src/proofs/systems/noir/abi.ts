// The ABI of a Noir program, which describes the parameter and return types of `main`. Each value is encoded
// as a list of field elements ("words"). A proof's public inputs are the words of the public parameters, in
// order, followed by those of the return value.

import * as z from "zod";
import { isNestedUpTo } from "../fields.ts";

/** We limit the size of an ABI, because pools fetch the ABIs of all circuits in a single list. */
const ABI_LENGTH_MAX = 100_000;
/** The nesting limit for an ABI. Each level of nesting in an input can take three levels in its type. */
const LEVELS_MAX = 100;

export type AbiType =
  | { readonly kind: "field" | "boolean" }
  | { readonly kind: "integer"; readonly sign: "signed" | "unsigned"; readonly width: number }
  | { readonly kind: "string"; readonly length: number }
  | { readonly kind: "array"; readonly length: number; readonly type: AbiType }
  | { readonly kind: "tuple"; readonly fields: readonly AbiType[] }
  | {
      readonly kind: "struct";
      readonly fields: readonly { readonly name: string; readonly type: AbiType }[];
    };

/** The name that we give the return value. It is a Noir keyword, so it can't collide with a parameter. */
export const RETURN = "return";

const name = z
  .string()
  .regex(/^[A-Za-z_][A-Za-z0-9_]{0,127}$/, { error: "must be a Noir identifier" })
  .refine((given) => given !== RETURN, { error: "must not be a keyword" });
const length = z
  .int()
  .min(0)
  .max(2 ** 32);

const abiType: z.ZodType<AbiType> = z.lazy(() =>
  z.discriminatedUnion("kind", [
    z.object({ kind: z.enum(["field", "boolean"]) }),
    z.object({
      kind: z.literal("integer"),
      sign: z.enum(["signed", "unsigned"]),
      width: z.int().min(1).max(128),
    }),
    z.object({ kind: z.literal("string"), length }),
    z.object({ kind: z.literal("array"), length, type: abiType }),
    z.object({ kind: z.literal("tuple"), fields: z.array(abiType) }),
    z.object({ kind: z.literal("struct"), fields: z.array(z.object({ name, type: abiType })) }),
  ]),
);

const DATA_BUS = "bb cannot prove programs with call_data or return_data";

/**
 * The ABI schema. It strips fields that don't affect how values are encoded, such as struct paths and
 * assertion messages.
 */
const types = z
  .object({
    parameters: z.array(
      z.object({
        name,
        type: abiType,
        visibility: z.enum(["public", "private"], { error: `must be public or private: ${DATA_BUS}` }),
      }),
    ),
    return_type: z
      .object({
        abi_type: abiType,
        visibility: z.literal("public", { error: `must be public: ${DATA_BUS}` }),
      })
      .nullable()
      .default(null),
  })
  .refine(({ parameters }) => new Set(parameters.map(({ name }) => name)).size === parameters.length, {
    error: "must not have two parameters with the same name",
  })
  .refine((given) => JSON.stringify(given).length <= ABI_LENGTH_MAX, {
    error: `must be at most ${ABI_LENGTH_MAX} bytes`,
  });
export type Abi = z.output<typeof types>;

/**
 * The ABI schema with a depth check in front, so that deeply nested input never reaches the recursive type
 * schema.
 */
export const abi = z
  .looseObject({})
  .refine((given) => isNestedUpTo(LEVELS_MAX, given), { error: "is nested too deeply", abort: true })
  .pipe(types as z.ZodType<Abi, Record<string, unknown>>);

export function wordCount(type: AbiType): number {
  switch (type.kind) {
    case "field":
    case "boolean":
    case "integer":
      return 1;
    case "string":
      return type.length;
    case "array":
      return type.length * wordCount(type.type);
    case "tuple":
      return type.fields.reduce((sum, field) => sum + wordCount(field), 0);
    case "struct":
      return type.fields.reduce((sum, field) => sum + wordCount(field.type), 0);
  }
}

export interface Signal {
  readonly name: string;
  readonly from?: "input";
  readonly count: number;
}

/** Lists an ABI's public inputs in the `signals` format that other circuit definitions use. */
export function signalsOf({ parameters, return_type }: Abi): Signal[] {
  return [
    ...parameters
      .filter(({ visibility }) => visibility === "public")
      .map(({ name, type }) => ({ name, from: "input" as const, count: wordCount(type) })),
    ...(return_type === null ? [] : [{ name: RETURN, count: wordCount(return_type.abi_type) }]),
  ];
}

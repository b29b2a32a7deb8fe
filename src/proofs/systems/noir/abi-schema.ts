// Validates the ABI of a Noir program.

import * as z from "zod";
import { isNestedUpTo } from "../fields.ts";
import { type Abi, type AbiType, RETURN } from "./abi.ts";

/** We limit the size of an ABI, because pools fetch the ABIs of all circuits in a single list. */
const ABI_LENGTH_MAX = 100_000;
/** The nesting limit for an ABI. Each level of nesting in an input can take three levels in its type. */
const LEVELS_MAX = 100;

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

/**
 * The ABI schema with a depth check in front, so that deeply nested input never reaches the recursive type
 * schema.
 */
export const abi = z
  .looseObject({})
  .refine((given) => isNestedUpTo(LEVELS_MAX, given), { error: "is nested too deeply", abort: true })
  .pipe(types as z.ZodType<Abi, Record<string, unknown>>);

/** Schemas for built-in and registered circuits. */
import * as z from "zod";
import type { circuitDefinition } from "../proofs/registered/index.ts";
import type { DEFINITION_RULES } from "../state-machine/versions.ts";
import { consistencyParameter, identifier, limitParameter, listOf } from "./fields.ts";

const name = z.string();
const vkHash = z.string().describe("SHA-256 of the verifying key. Workers send it when they register.");
const setup = z.string().describe("How the proving and verifying keys were generated.");
const paused = z.literal(true).optional().describe("Tasks are accepted, but not assigned.");

const builtInCircuit = z.object({
  source: z.literal("built-in"),
  name,
  paused,
  circuit_type: z.string(),
  description: z.string(),
  vk_hash: vkHash,
  setup,
  statement: z
    .array(z.object({ name: z.string(), meaning: z.string() }))
    .describe("The public signals of a proof, in order."),
  input_schema: z
    .unknown()
    .describe(
      "JSON Schema of this circuit's own fields, with a valid example in `examples`. Private inputs are marked `writeOnly`.",
    ),
});
export type BuiltInCircuit = z.output<typeof builtInCircuit>;

/** Allows additional fields, because the rest of a definition depends on its proof system. */
const registeredCircuit = z.looseObject({
  source: z.literal("registered"),
  name,
  vk_hash: vkHash,
  paused,
  retired: z.literal(true).optional().describe("The circuit accepts no new tasks, but open tasks still run."),
  system: z.string().optional().describe("Absent for a retired circuit of which only the name remains."),
  curve: z
    .string()
    .optional()
    .describe("The curve that the verifying key names. Only lists have it, because they omit the key."),
  signals: z
    .array(
      z.object({
        name: z.string(),
        from: z.string().optional(),
        equals: z.string().optional(),
        count: z.int(),
      }),
    )
    .optional(),
  inputs: z
    .array(z.object({ name: z.string(), count: z.int() }))
    .optional()
    .describe("The names and lengths of all inputs, if they were registered and you pass `inputs=true`."),
  artifacts: z
    .record(
      z.string(),
      z.object({
        url: z.string(),
        sha256: z.string(),
        bytes: z.int(),
        file_id: z.string().optional(),
        extension: z.string().optional(),
      }),
    )
    .optional()
    .describe("Files that provers download, by name."),
  description: z.string().optional(),
  setup: setup.optional(),
  max_runtime_ms: z.int().optional(),
  sealed_only: z.literal(true).optional().describe("The circuit accepts only sealed tasks."),
  witness_only: z.literal(true).optional().describe("Each task must supply a file named `witness`."),
  binds: z
    .array(z.string())
    .optional()
    .describe("Public signals that commit a proof to the input of its task."),
  warnings: z.array(z.string()).optional().describe("What a proof does not guarantee."),
});
export type RegisteredCircuit = z.output<typeof registeredCircuit>;

const circuitView = z
  .discriminatedUnion("source", [builtInCircuit, registeredCircuit])
  .meta({ id: "Circuit" });
export type CircuitView = z.output<typeof circuitView>;
export const circuitList = listOf(circuitView)
  .extend({
    limited_to: z
      .array(z.string())
      .optional()
      .describe("The token is limited to these patterns, so other circuits aren't listed."),
  })
  .meta({ id: "CircuitList" });
export type CircuitList = z.output<typeof circuitList>;

const more = {
  verifying_key: z.unknown().optional().describe("In snarkjs format. Absent for programs."),
  request_id: z.string(),
};
export const circuitResponse = z
  .discriminatedUnion("source", [builtInCircuit.extend(more), registeredCircuit.extend(more)])
  .meta({ id: "CircuitAnswer" });
export type CircuitResponse = z.output<typeof circuitResponse>;

export const circuitPaused = z.object({ name, paused: z.boolean(), request_id: z.string() });
export type CircuitPaused = z.output<typeof circuitPaused>;

/** Body of `PUT /api/v1/circuits/{name}`. */
export type CircuitDefinition = z.input<typeof circuitDefinition>;

type Stored = z.output<typeof circuitDefinition>;
type FieldOf<Union> = Union extends unknown ? keyof Union : never;
type Complete<
  Table extends {
    readonly systems: Record<Stored["system"], number>;
    // `inputs` needs no entry, because the router removes it from the definition.
    readonly fields: Record<Exclude<FieldOf<Stored>, "inputs">, number>;
    readonly artifact: Record<keyof Stored["artifacts"][string], number>;
  },
> = Table;
/**
 * Fails to compile if a proof system or field is missing from `DEFINITION_RULES`. The check lives here
 * because the state machine can't import these types.
 */
export type DefinitionRules = Complete<typeof DEFINITION_RULES>;

export const circuitParameters = z.object({
  consistency: consistencyParameter,
  inputs: z
    .literal("true", { error: "must be true, or be left out" })
    .optional()
    .describe("Includes the `inputs` of registered circuits."),
});
export const circuitListParameters = circuitParameters.extend({
  limit: limitParameter.optional(),
  cursor: identifier.optional().describe("The `next_cursor` of the previous page."),
});

/** Defines the submission form: the circuit's own fields, plus the options common to all tasks. */

import type { CircuitView, RegisteredCircuit } from "../../api/circuits.ts";
import type { FieldError } from "../../api/problem.ts";
import type { OptionWith } from "../../api/task-options.ts";
import { declarationOf, type ListedInput } from "../../proofs/inputs/input-list.ts";
import { InvalidField } from "../../proofs/inputs/invalid-field.ts";
import { declaredValues, readSignals, rootOf } from "../../proofs/inputs/signal-input.ts";
import { factsOf } from "../../proofs/systems/catalog.ts";
import { pointerTo } from "./form.ts";
import { duration } from "./format.ts";
import {
  exampleOf,
  type Field,
  fieldOf,
  type Json,
  type JsonObject,
  type ObjectField,
  type Property,
} from "./schema.ts";

/** The options common to all tasks. Their limits match `submissionOptions` in the API. */
const options = fieldOf({
  type: "object",
  properties: {
    priority: {
      type: "integer",
      description: "From -100 to 100. Tasks with a higher priority are assigned first. 0 by default.",
    },
    max_attempts: {
      type: "integer",
      title: "Attempts",
      description: "The task fails after this many failed attempts.",
    },
    max_runtime_ms: {
      type: "integer",
      format: "milliseconds",
      title: "Time limit",
      description: "An attempt fails if it takes longer than this. By default, the circuit's limit applies.",
    },
    delay_ms: {
      type: "integer",
      format: "milliseconds",
      title: "Delay",
      description: "For example 30 s, 10 min or 2 h. The task is not assigned until then.",
    },
    deadline: {
      type: "string",
      format: "date-time",
      description: "If the task has no proof by this time, it expires.",
    },
    name: {
      type: "string",
      minLength: 1,
      "x-trimmed": true,
      description: "Shown before the ID in lists. Up to 100 characters.",
    },
    tags: {
      type: "array",
      maxItems: 16,
      items: { type: "string", minLength: 1, "x-trimmed": true },
      description: "Keywords that help you find the task later.",
    },
    requires: {
      type: "object",
      title: "Required labels",
      additionalProperties: { type: "string" },
      description:
        "Only a worker with all these labels receives the task, for example `size` with the value `large`. Up to 8.",
    },
  } satisfies Record<OptionWith<"decides_result", false>, Json>,
});

function propertiesOf(field: Field): readonly Property[] {
  return field.kind === "object" ? field.properties : [];
}

/** The heading of the form's options section, which lists every option's label. */
export const OPTIONS_TITLE = propertiesOf(options)
  .map(({ label }, nth) => (nth === 0 ? label : label.toLowerCase()))
  .join(", ");

export function isOption(name: string): boolean {
  return propertiesOf(options).some((option) => option.name === name);
}

/** Rewords an error with the labels and the units that the form uses. */
export function inFormWords(error: FieldError, { properties }: ObjectField): FieldError {
  const property = properties.find(({ name }) => error.pointer.split("/")[1] === name);
  if (property === undefined) return error;
  const { name, label, field } = property;
  // The API calls a list's first item `leaves[0]`, and an object's entry `input.salt`.
  const detail = error.detail.replace(new RegExp(`^${name}\\b(?:\\[(\\d+)\\]|(\\.))?`), (_, index, dot) =>
    dot ? "" : index ? `${label} ${Number(index) + 1}` : label,
  );
  return {
    ...error,
    detail: field.kind === "period" ? detail.replace(/\d+$/, (ms) => duration(Number(ms))) : detail,
  };
}

/** Returns a circuit's inputs. The cluster accepts a bus that was registered without its fields only as one list. */
function inputsOf({ signals = [], inputs = [] }: RegisteredCircuit): readonly ListedInput[] {
  const stated = new Map(signals.map((signal) => [signal.name, signal]));
  return [...new Set(inputs.map((input) => stated.get(rootOf(input.name)) ?? input))];
}

/**
 * Checks the input against the circuit's list of inputs, which the cluster doesn't do.
 *
 * @param files The names of the attached files, which can supply the private inputs.
 */
export function inputErrors(
  circuit: CircuitView,
  body: JsonObject,
  files: readonly string[],
): readonly FieldError[] {
  if (circuit.source !== "registered" || factsOf(circuit.system)?.input !== "signals") return [];
  const inputs = inputsOf(circuit);
  const errorAt = (name: string, detail: string) => ({
    pointer: pointerTo("/input", name),
    detail: `${name} ${detail}`,
  });
  try {
    const given = declaredValues(readSignals(body.input, "input"), inputs, "input");
    if (circuit.witness_only || files.includes("input") || files.includes("witness")) return [];
    return inputs.flatMap(({ name }) => (given.has(name) ? [] : errorAt(name, "needs a value")));
  } catch (error) {
    if (!(error instanceof InvalidField)) throw error;
    return [errorAt(error.field.replace(/^input\./, ""), error.detail)];
  }
}

/** A duplicate adds its tags to the earlier task and can raise its priority. Its name is reported separately. */
const USED_BY_DUPLICATES = ["tags", "priority", "name"];

/** Returns the labels of the options in `body` that have no effect if the task is a duplicate. */
export function ignoredOptions(body: JsonObject): readonly string[] {
  return propertiesOf(options)
    .filter(({ name }) => body[name] !== undefined && !USED_BY_DUPLICATES.includes(name))
    .map(({ label }) => label.toLowerCase());
}

/**
 * Builds the fields for a registered circuit. It has no JSON Schema, so we use the inputs and public signals
 * in its definition.
 */
function registeredFields(circuit: RegisteredCircuit): readonly Property[] {
  const { system, signals = [] } = circuit;
  const inputs = inputsOf(circuit);
  const facts = factsOf(system);
  const isProgram = facts?.states === "public-values";
  const fromInput = new Set(signals.filter(({ from }) => from === "input").map(({ name }) => name));
  const fromProver = signals.filter(({ from, equals }) => from === undefined && equals === undefined);
  const expected = inputs.length === 0 ? "" : ` It expects ${inputs.map(declarationOf).join(", ")}.`;
  const input: Field =
    facts?.input !== "signals"
      ? { kind: "json", secret: true, description: "The program's input, as a JSON object." }
      : {
          kind: "record",
          file: "input.json",
          // The blank row lets the user add inputs that weren't declared when the circuit was registered.
          names: [...new Set([...fromInput, ...inputs.map(({ name }) => name)]), ""],
          fieldOf: (name) => ({ kind: "signal", secret: !fromInput.has(name) }),
          description: `All inputs of the circuit by name: numbers, or lists like ["1", "2"].${expected}`,
        };
  const pinned = isProgram ? ["sha256", "prefix", "equals"] : fromProver.map(({ name }) => name);
  const expect: ObjectField = {
    kind: "object",
    description: isProgram
      ? "The program's expected output. Fill in one of these fields."
      : "Values that the prover determines. If you know one, a proof with a different value is rejected.",
    properties: pinned.map((name) => ({ name, label: name, required: false, field: { kind: "signal" } })),
  };
  return [
    { name: "input", label: "Input", required: true, field: input },
    ...(pinned.length === 0 ? [] : [{ name: "expect", label: "Expect", required: false, field: expect }]),
  ];
}

/** Builds the form field for the request body of `POST /api/v1/tasks/{circuit}`. */
export function bodyFieldOf(circuit: CircuitView): ObjectField {
  const own =
    circuit.source === "registered"
      ? registeredFields(circuit)
      : propertiesOf(fieldOf(circuit.input_schema as Json));
  return { kind: "object", properties: [...own, ...propertiesOf(options)] };
}

export function exampleBodyOf(circuit: CircuitView): Json | undefined {
  return circuit.source === "registered" ? undefined : exampleOf(circuit.input_schema as Json);
}

/**
 * Finds the fields of a request that were written beside the inputs, instead of beside `input`. An `expect` there would go to the
 * prover as one more input, and the proof would be accepted without its condition.
 */
import { z } from "zod";
import type { CircuitAnswer } from "../../src/api/circuits.ts";
import { registeredSubmission as requestFields, submissionOptions } from "../../src/api/tasks.ts";
import { ExactNumber } from "../../src/proofs/exact-numbers.ts";
import { rootOf } from "../../src/proofs/signal-input.ts";
import { factsOf } from "../../src/proofs/systems/catalog.ts";
import { registeredSubmission } from "../circuits/submission.ts";
import { warn } from "../commands/output.ts";

const FIELDS = Object.keys({ ...submissionOptions.shape, ...requestFields.shape }).filter(
  (name) => name !== "input",
);
const OUTPUT_CONDITIONS = ["sha256", "prefix", "equals"];
const named = z.array(z.object({ name: z.string() })).catch([]);
const warned = new Set<string>();

/** The cluster knows all parameters of a Noir program, but only the public signals of other circuits. */
function knownInputs(circuit: object): readonly string[] {
  const { signals, abi } = circuit as {
    readonly signals?: unknown;
    readonly abi?: { readonly parameters?: unknown };
  };
  return [...named.parse(signals), ...named.parse(abi?.parameters)].map(({ name }) => rootOf(name));
}

/** Tells the field `expect` from a private input of that name: a condition names a public signal or a program's output. */
function isCondition(value: unknown, system: string, signals: readonly string[]): boolean {
  if (typeof value !== "object" || value === null || Array.isArray(value) || value instanceof ExactNumber)
    return false;
  if (system === "noir") return true;
  const conditions = factsOf(system)?.input === "signals" ? signals : OUTPUT_CONDITIONS;
  return Object.keys(value).some((name) => conditions.includes(rootOf(name)));
}

const wrapped = (field: string): string => `{"input":{…},"${field}":…}`;

/**
 * Warns once of each field that may be meant as an input, because a circuit can have a private input called `priority`.
 * @param place names one of many inputs
 * @throws {SyntaxError} if a field cannot be meant so. The message continues a sentence like "The input …".
 */
export function checkBareInput(given: object, circuit: CircuitAnswer, place?: string): void {
  if (circuit.source === "built-in") return;
  const { input } = registeredSubmission(given);
  const names = Object.keys(given);
  if (input !== given) {
    if (names.includes("input") || names.every((name) => FIELDS.includes(name))) return;
    const field = ["sealed", "files", "after"].find((name) => names.includes(name)) ?? "files";
    throw new SyntaxError(`has ${field} beside its inputs, which would not be sent. Write ${wrapped(field)}`);
  }
  const suspects = FIELDS.filter((name) => names.includes(name));
  if (suspects.length === 0) return;
  const known = knownInputs(circuit);
  for (const name of suspects) {
    if (known.includes(name)) continue;
    if (name === "expect" && isCondition(Object(given).expect, circuit.system ?? "", known))
      throw new SyntaxError(
        `has expect among its inputs, where it would check nothing. Write ${wrapped(name)}`,
      );
    if (warned.has(name)) continue;
    warned.add(name);
    const where = place === undefined ? "" : `In ${place}, and perhaps in later inputs, `;
    warn(`${where}${name} is sent as a part of the input. If you mean the option, write ${wrapped(name)}.`);
  }
}

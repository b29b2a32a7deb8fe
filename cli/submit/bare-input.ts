/**
 * Detects inputs that mix the two accepted forms: bare circuit inputs, or a request that wraps them in
 * `input`. A task option among bare inputs would just be passed to the prover, and a circuit input next to
 * `input` would be dropped.
 */
import { UsageProblem } from "../../process/problem.ts";
import type { CircuitResponse } from "../../src/api/circuits.ts";
import { OPTION_NAMES } from "../../src/api/task-options.ts";
import { rootOf } from "../../src/proofs/inputs/signal-input.ts";
import { factsOf } from "../../src/proofs/systems/catalog.ts";
import { blankError } from "../../src/proofs/systems/circom/blanks.ts";
import { closestMatch, lettersOf } from "../../src/util/closest-match.ts";
import { ExactNumber } from "../../src/util/exact-numbers.ts";
import { hasFileReferences, hasParentIds, isSealed, registeredSubmission } from "../circuits/submission.ts";
import { warnOnce } from "../connection/target.ts";

const OUTPUT_CONDITIONS = ["sha256", "prefix", "equals"];

const namesOf = (list: unknown): readonly string[] =>
  Array.isArray(list) ? list.map((item) => item?.name).filter((name) => typeof name === "string") : [];

const isObject = (value: unknown): value is object =>
  typeof value === "object" && value !== null && !Array.isArray(value) && !(value instanceof ExactNumber);

/**
 * Returns the input names that the cluster knows: all parameters of a Noir program, but only the public
 * signals of other circuits.
 */
function knownInputs(circuit: object): readonly string[] {
  const { signals, abi } = circuit as {
    readonly signals?: unknown;
    readonly abi?: { readonly parameters?: unknown };
  };
  return [...namesOf(signals), ...namesOf(abi?.parameters)].map((name) => rootOf(name));
}

/**
 * Distinguishes the `expect` option from a private input with that name. The option's keys refer to public
 * signals or a program's output.
 */
function isCondition(value: unknown, system: string, signals: readonly string[]): boolean {
  if (!isObject(value)) return false;
  if (system === "noir") return true;
  const conditions = factsOf(system)?.input === "signals" ? signals : OUTPUT_CONDITIONS;
  return Object.keys(value).some((name) => conditions.includes(rootOf(name)));
}

/** Finds the task option that matches `name` regardless of case, since Go capitalizes field names. */
const matchingOption = (name: string): string | undefined =>
  OPTION_NAMES.find((option) => lettersOf(option) === lettersOf(name));

const wrapped = (field: string): string => `{"input":{…},"${field}":…}`;

function checkRequest(given: object, circuit: string): void {
  // Allow a matching `circuit` field, which batch items have.
  const [other] =
    Object.entries(given).find(
      ([name, value]) =>
        !OPTION_NAMES.includes(name) && value !== null && !(name === "circuit" && value === circuit),
    ) ?? [];
  if (other === undefined) return;
  const field = ["input", "sealed", "files", "after"].find((name) => name in given) ?? "input";
  const meant = closestMatch(other, OPTION_NAMES);
  const inputs = field === "input" ? `{"input":{"${other}":…,"input":…}}` : wrapped(field);
  const otherwise =
    meant === undefined ? "Otherwise, remove it" : `If you meant the option, rename it to ${meant}`;
  throw new SyntaxError(
    `has "${other}" next to "${field}", where it would be ignored. If it is one of the circuit's inputs, write ${inputs}. ${otherwise}`,
  );
}

/**
 * Checks a bare input for task options. A circuit may have a private input called `priority`, so we throw
 * only for fields that can't be inputs, and return warnings for the rest.
 */
function checkBare(given: object, system: string, known: readonly string[]): readonly string[] {
  const names = Object.keys(given);
  return Object.entries(given).flatMap(([name, value]) => {
    const meant = closestMatch(name, OPTION_NAMES);
    if (meant === undefined || meant === "name" || known.includes(name)) return [];
    const field = { [meant]: value };
    const isOption =
      (meant === "expect" && isCondition(value, system, known)) ||
      (meant === "input" &&
        name !== meant &&
        isObject(value) &&
        names.length > 1 &&
        names.every(matchingOption)) ||
      hasFileReferences(field) ||
      hasParentIds(field) ||
      isSealed(field);
    const form = meant === "input" ? '{"input":{…}}' : wrapped(meant);
    if (isOption)
      throw new SyntaxError(
        `has "${name}" among the circuit's inputs, where it would have no effect. Write ${form}`,
      );
    if (meant === "input" ? !isObject(value) : matchingOption(name) === undefined) return [];
    return [
      `${name} is being sent as one of the circuit's inputs. If you meant the task option, write ${form}.`,
    ];
  });
}

/**
 * Checks an input's structure, and returns warnings. We also reject blank signals here, because the router
 * doesn't know line numbers and can't read sealed inputs.
 * @throws {SyntaxError} With a message that completes "The input …".
 */
export function checkInput(given: object, circuit: CircuitResponse): readonly string[] {
  if (circuit.source === "built-in") return [];
  const { system = "" } = circuit;
  const { input } = registeredSubmission(given);
  const blank = blankError(circuit, input);
  if (blank !== undefined) throw new SyntaxError(`is invalid, because ${blank.message}`);
  if (input !== given) checkRequest(given, circuit.name);
  const mayBeMixed = input === given && Object.keys(given).some((name) => closestMatch(name, OPTION_NAMES));
  return mayBeMixed ? checkBare(given, system, knownInputs(circuit)) : [];
}

/** Checks the input that is an argument of `submit`, and prints its warnings. */
export function checkArgument(given: object, circuit: CircuitResponse): void {
  try {
    for (const text of checkInput(given, circuit)) warnOnce(text);
  } catch (error) {
    throw error instanceof SyntaxError ? new UsageProblem(`The input ${error.message}.`) : error;
  }
}

// Circuits and programs of other people: what an operator may register, and how their proofs are verified. Pure, for
// Workers, Node and browsers. In the order of use:
//
//   const definition = circuitDefinition.parse(body);               the form
//   const check = checkDefinition(definition);                      the cryptography: {ok, binds, warnings} or a reason
//   immutablePart(definition) === immutablePart(registered)         the same circuit again, or another under its name
//   const context = taskContext(name, vkHash(definition), task_id);
//   const result = statementOf(definition, { input, context, expect });     stored with the task
//   const verify = registeredVerifier(definition);                  kept for the circuit's next proof
//   const verdict = verify(statement, { proof, public_inputs });    {valid, public_inputs, public_values} or a reason

import { type Judged, judged } from "../malformed.ts";
import { atOnce, type Steps } from "../steps.ts";
import { isProvedByPool } from "../systems/catalog.ts";
import { type CircuitDefinition, systemOf } from "../systems/index.ts";
import {
  type Accepted,
  type Findings,
  InvalidField,
  type RegisteredStatement,
  type Submission,
  type TaskRequest,
} from "../systems/system.ts";
import { canonicalJson, verifyingKeyHash } from "../verifying-key.ts";

export { type CircuitDefinition, circuitDefinition } from "../systems/index.ts";

export type DefinitionCheck =
  | ({ readonly ok: true } & Findings)
  | { readonly ok: false; readonly reason: string };

export function isWitnessOnly(definition: CircuitDefinition): boolean {
  return "witness_only" in definition && definition.witness_only === true;
}

export function* checkInSteps(definition: CircuitDefinition): Steps<DefinitionCheck> {
  const hasContext = "signals" in definition && definition.signals.some(({ from }) => from === "context");
  if (definition.sealed_only && hasContext)
    return {
      ok: false,
      reason: "sealed_only can't be set, because a circuit with a context signal doesn't accept sealed tasks",
    };
  if (definition.sealed_only && systemOf(definition).reveals_input)
    return {
      ok: false,
      reason: `sealed_only can't be set, because ${definition.system} is not zero-knowledge`,
    };
  if (isWitnessOnly(definition)) {
    const { system, artifacts } = definition;
    if ("wasm" in artifacts || !isProvedByPool(system, artifacts, true))
      return { ok: false, reason: "witness_only requires a circom circuit with a zkey artifact and no wasm" };
    if (hasContext)
      return {
        ok: false,
        reason:
          "witness_only can't be set on a circuit with a context signal, because the context is chosen after the witness is submitted",
      };
  }
  const found = yield* judged(systemOf(definition).check(definition));
  return found.valid
    ? { ok: true, binds: found.binds, warnings: found.warnings }
    : { ok: false, reason: found.reason };
}

export function checkDefinition(definition: CircuitDefinition): DefinitionCheck {
  return atOnce(checkInSteps(definition));
}

/**
 * Everything that a name stands for forever, as canonical JSON: two definitions with the same text are the same circuit.
 * URLs, texts and the time limit are not part of it. Call it after `checkDefinition`.
 */
export function immutablePart(definition: CircuitDefinition): string {
  const artifacts = Object.entries(definition.artifacts).map(([name, { sha256, bytes }]) => [
    name,
    { sha256, bytes },
  ]);
  return canonicalJson({
    system: definition.system,
    ...systemOf(definition).identity(definition),
    artifacts: Object.fromEntries(artifacts),
    // These two cannot change either, because routers cache a definition forever.
    ...(definition.sealed_only && { sealed_only: true }),
    ...(isWitnessOnly(definition) && { witness_only: true }),
  });
}

const PART_NAMES: Readonly<Record<string, string>> = {
  system: "proof system",
  key: "verifying key",
  signals: "list of public signals",
};

/** Describes the immutable parts in which two definitions differ, such as "wasm file". */
export function changedParts(before: CircuitDefinition, after: CircuitDefinition): readonly string[] {
  const differing = (a: Record<string, unknown>, b: Record<string, unknown>): string[] =>
    Object.keys({ ...a, ...b }).filter((name) => JSON.stringify(a[name]) !== JSON.stringify(b[name]));
  const [a, b] = [before, after].map((definition) => JSON.parse(immutablePart(definition)));
  return differing(a, b).flatMap((part) =>
    part === "artifacts"
      ? differing(a.artifacts, b.artifacts).map((name) => `${name} file`)
      : (PART_NAMES[part] ?? `${part} setting`),
  );
}

/** SHA-256, in hex, of the fields that verification uses. Call it after `checkDefinition`. */
export function vkHash(definition: CircuitDefinition): string {
  return verifyingKeyHash(systemOf(definition).identity(definition).key);
}

export type StatementResult =
  | { readonly ok: true; readonly statement: RegisteredStatement }
  /** `detail` continues the name of the field, and never shows a value. */
  | { readonly ok: false; readonly field: string; readonly detail: string };

/** Accepts values of any type for `input` and `expect`. */
export function statementOf(definition: CircuitDefinition, task: TaskRequest): StatementResult {
  try {
    const statement = systemOf(definition).statement(definition, task);
    return { ok: true, statement };
  } catch (error) {
    if (error instanceof InvalidField) return { ok: false, field: error.field, detail: error.detail };
    throw error;
  }
}

/** Takes anything that a prover may send, and never throws. */
export type RegisteredVerifier = (statement: RegisteredStatement, submission: Submission) => Judged<Accepted>;

/** Verifies without a pause. The first proof prepares the key. The definition has passed `checkDefinition`. */
export function registeredVerifier(definition: CircuitDefinition): RegisteredVerifier {
  const verify = systemOf(definition).verifier(definition);
  return (statement, submission) => atOnce(judged(verify(statement, submission)));
}

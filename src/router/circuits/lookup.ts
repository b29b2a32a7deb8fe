/**
 * Looks up the circuits that tasks can use, both built-in and registered. A name always refers to the same
 * circuit, so each isolate reads a registered circuit once and caches it with its prepared key. The state
 * machine checks whether the circuit still accepts tasks when it applies a submission.
 */

import * as z from "zod";
import { identifier } from "../../api/fields.ts";
import { problem, type Result } from "../../api/problem.ts";
import { sealed } from "../../api/sealed.ts";
import type { Configuration } from "../../config/configuration.ts";
import { KEY_CACHE_BYTES } from "../../config/memory.ts";
import { type CanonicalInput, type Circuit, circuitsOf, type Steps } from "../../proofs/built-in/index.ts";
import { taskContext } from "../../proofs/encoding/context.ts";
import { InvalidField } from "../../proofs/inputs/invalid-field.ts";
import { circuitDefinition, isWitnessOnly, statementOf } from "../../proofs/registered/index.ts";
import { hasResultFile, isVerified } from "../../proofs/systems/catalog.ts";
import { checkClearInput, type PublicParts } from "../../proofs/systems/clear-input.ts";
import { shallowJson } from "../../proofs/systems/fields.ts";
import { systemNamed, systemOf } from "../../proofs/systems/index.ts";
import type { Accepted } from "../../proofs/systems/system.ts";
import { type Checked, catchMalformed } from "../../proofs/verification/malformed.ts";
import { inOneStep } from "../../proofs/verification/steps.ts";
import type { SubmittedTask } from "../../state-machine/records.ts";
import type { CircuitView } from "../../state-machine/views.ts";
import { BoundedCache } from "../../util/bounded-cache.ts";
import type { Cluster } from "../cluster-client/cluster-client.ts";
import type { Incoming } from "../request/request-body.ts";
import { tooBusy } from "../util/concurrency-limiter.ts";

/** The statement that a task's proof must match, in its stored form. */
export type TaskStatement = Pick<
  SubmittedTask,
  "public_inputs" | "merkle_root" | "context" | "expected_values" | "verified"
>;

/**
 * The result of verifying a proof. Built-in circuits return only `valid`, because their tasks already contain
 * all the signals.
 */
export type ProofVerdict = Checked<Partial<Accepted>>;

/** The common interface that the task and lease routes use for built-in and registered circuits. */
export interface TaskCircuit
  extends Pick<
    Circuit,
    "name" | "circuit_type" | "vk_hash" | "narrowing" | "verifying_key" | "input" | "quick" | "contradiction"
  > {
  readonly registered?: true;
  /** The capability that a worker must advertise to receive this circuit's tasks. */
  readonly capability?: string | undefined;
  /** Whether each task must supply a file named `witness`. */
  readonly witness_only?: boolean;
  readonly signal_count: number;
  /** The size of a registered key's JSON, including any fields that verification doesn't use. */
  readonly key_bytes: number;
  /** Returns the part of an input that duplicate detection compares. By default, that is the entire input. */
  content?(input: CanonicalInput): CanonicalInput;
  statement(task: Parameters<Circuit["statement"]>[0]): Steps<TaskStatement>;
  verify(
    proof: unknown,
    publicInputs: unknown,
    statement: Pick<TaskStatement, "public_inputs" | "expected_values">,
  ): Steps<ProofVerdict>;
}

/**
 * The estimated memory use of a prepared key, on top of its JSON: a fixed amount, plus an amount per signal.
 */
const KEY_BYTES = 130_000;
const KEY_BYTES_PER_SIGNAL = 450;
/** This isolate's cache of registered circuits. */
const prepared = new BoundedCache<TaskCircuit>(KEY_CACHE_BYTES);
/**
 * Limits the total size of the keys in one batch, which keeps them in memory even after they are evicted from
 * the cache. This allows 500 keys with 256 signals each.
 */
const BATCH_KEY_BYTES_MAX = 24_000_000;
/** Batches whose keys are larger than this run one at a time, because they may not share them through the cache. */
const SHARED_KEY_BYTES_MAX = 2_000_000;

/** The size of a signal in the JSON of a task. */
const SIGNAL_BYTES = 80;
/** Up to this many signals are treated as part of a task's fixed overhead. */
const FEW_SIGNALS = 256;

/**
 * Estimates the size of a task's signals. They can be far larger than its input, so they count toward the
 * same size limits.
 */
export function statementBytes({ signal_count }: TaskCircuit): number {
  return signal_count > FEW_SIGNALS ? signal_count * SIGNAL_BYTES : 0;
}

const unknown = (name: string): Result<never> => {
  const detail = `there is no circuit ${name}`;
  return { ok: false, problem: problem("circuit-unknown", detail) };
};

const TOO_MANY_KEYS: Result<never> = {
  ok: false,
  problem: problem(
    "too-large",
    "the batch uses too many circuits with large keys: send this item in a separate batch",
  ),
};

export async function circuitNamed(
  { configuration, cluster }: { readonly configuration: Configuration; readonly cluster: Cluster },
  name: string,
): Promise<Result<TaskCircuit>> {
  const builtIn = circuitsOf(configuration).get(name);
  if (builtIn !== undefined) return { ok: true, value: taskCircuit(builtIn) };
  const known = prepared.get(name);
  if (known !== undefined) return { ok: true, value: known };
  const found = await readCircuit(cluster, name);
  if (!found.ok) return found;
  // Check the cache again, so that concurrent requests share one prepared key.
  const value = prepared.get(name) ?? found.value;
  prepared.set(name, value, KEY_BYTES + value.key_bytes + KEY_BYTES_PER_SIGNAL * value.signal_count);
  return { ok: true, value };
}

/** Looks up many circuits, most of which may be unknown, with one read for all of them. */
export async function circuitsNamed(
  context: Parameters<typeof circuitNamed>[0] & Pick<Incoming, "memory">,
  names: ReadonlySet<string>,
): Promise<Result<ReadonlyMap<string, Result<TaskCircuit>>>> {
  const builtIn = circuitsOf(context.configuration);
  const asked = [...names].filter(
    (name) => !builtIn.has(name) && !prepared.has(name) && identifier.safeParse(name).success,
  );
  const read =
    asked.length === 0
      ? undefined
      : await context.cluster.readForWrite({ type: "circuit-keys", names: asked, capabilities: "all" });
  const found = new Map<string, Result<TaskCircuit>>();
  let bytes = 0;
  for (const name of names) {
    if (bytes > BATCH_KEY_BYTES_MAX) found.set(name, TOO_MANY_KEYS);
    else if (!asked.includes(name)) found.set(name, await circuitNamed(context, name));
    else if (read?.ok === false) found.set(name, read);
    else found.set(name, read?.value.result[name] ? await circuitNamed(context, name) : unknown(name));
    const circuit = found.get(name);
    if (circuit?.ok) bytes += circuit.value.key_bytes;
    if (bytes > SHARED_KEY_BYTES_MAX && !(await context.memory.weighAsHeaviest()))
      return { ok: false, problem: tooBusy("large requests") };
  }
  return { ok: true, value: found };
}

/**
 * Reads a registered circuit. We try a stale read first, and use a linearizable one only if that replica
 * doesn't know the circuit.
 */
async function readCircuit(cluster: Cluster, name: string): Promise<Result<TaskCircuit>> {
  if (!identifier.safeParse(name).success) return unknown(name);
  const query = { type: "circuit", name } as const;
  for (const isStale of [true, false]) {
    const read = await (isStale ? cluster.read(query, "stale") : cluster.readForWrite(query));
    if (!read.ok) return read;
    const { result: circuit } = read.value;
    if (circuit?.definition !== undefined) {
      // A missing verifier doesn't make a proof invalid, so return an error that the pool will retry.
      const unavailable = systemNamed(String(circuit.definition.system))?.unavailable?.();
      if (unavailable !== undefined) return { ok: false, problem: problem("not-available", unavailable) };
      return { ok: true, value: registeredCircuit(circuit) };
    }
    if (circuit !== null) {
      const detail = `circuit ${name} was retired, and no longer accepts tasks`;
      return { ok: false, problem: problem("circuit-retired", detail) };
    }
  }
  return unknown(name);
}

export function taskCircuit(circuit: Circuit): TaskCircuit {
  return {
    ...circuit,
    signal_count: circuit.signals.length,
    key_bytes: 0,
    verify: (proof, given, { public_inputs }) =>
      circuit.verifyInSteps(proof, given, public_inputs.map(String)),
  };
}

const NOT_SEALED = { field: "sealed", detail: "is missing: this circuit accepts only sealed tasks" };
const SEALED_WITH_CONTEXT = {
  field: "sealed",
  detail:
    "can't be used with a circuit that has a context signal, because anyone who copied the envelope could get a new valid proof",
};
const SEALED_AND_REVEALED = {
  field: "sealed",
  detail:
    "can't be used with this circuit, because its proofs are not zero-knowledge and could reveal the input to the cluster",
};

function secretInClear(definition: PublicParts, input: object): InvalidField | undefined {
  try {
    checkClearInput(definition, input);
    return undefined;
  } catch (error) {
    if (error instanceof InvalidField) return error;
    throw error;
  }
}

function registeredCircuit({ name, vk_hash, definition: stored = {} }: CircuitView): TaskCircuit {
  const { binds: _, warnings: _w, ...rest } = stored;
  const definition = circuitDefinition.parse(rest);
  const system = systemOf(definition);
  const { content } = system;
  const hasContext = "signals" in definition && definition.signals.some(({ from }) => from === "context");
  const verifyProof = system.verifier(definition);
  const statement = ({ input, expect }: CanonicalInput, context: string) =>
    statementOf(definition, { input, context, ...(expect === undefined ? {} : { expect }) });
  return {
    name,
    registered: true,
    capability: system.capability(definition),
    witness_only: isWitnessOnly(definition),
    narrowing: system.narrowing?.(definition),
    signal_count: system.signalCount(definition),
    key_bytes: JSON.stringify(stored.verifying_key ?? null).length,
    circuit_type: definition.system,
    vk_hash,
    verifying_key: "verifying_key" in definition ? definition.verifying_key : undefined,
    input: submissionOf(system.input),
    ...(content && { content: (given) => ({ ...given, input: content(given.input as CanonicalInput) }) }),
    quick: true,
    contradiction: (input) =>
      inOneStep(() => {
        if (input.sealed === undefined && definition.sealed_only) return NOT_SEALED;
        if (input.sealed !== undefined && hasContext) return SEALED_WITH_CONTEXT;
        if (input.sealed !== undefined && system.reveals_input) return SEALED_AND_REVEALED;
        const result = statement(input, "0");
        if (!result.ok) return result;
        return input.sealed === undefined
          ? undefined
          : secretInClear(definition as PublicParts, input.input as object);
      }),
    statement: ({ task_id, input }) =>
      inOneStep(() => {
        const context = taskContext(name, vk_hash, task_id);
        const result = statement(input, context);
        if (!result.ok) throw new Error(`${name}: ${result.field} ${result.detail}`);
        const { public_inputs, public_values: expectedValues } = result.statement;
        return {
          public_inputs,
          ...(hasContext ? { context } : {}),
          ...(hasResultFile(definition.system) && { verified: isVerified(definition.system) }),
          ...(expectedValues === undefined ? {} : { expected_values: expectedValues }),
        };
      }),
    verify(proof, publicInputs, { public_inputs: expected, expected_values }) {
      const condition = expected_values === undefined ? {} : { public_values: expected_values };
      return catchMalformed(
        verifyProof({ public_inputs: expected, ...condition }, { proof, public_inputs: publicInputs }),
      );
    },
  };
}

function submissionOf(input: z.ZodType<CanonicalInput>): z.ZodType<CanonicalInput> {
  return z
    .object({ input, expect: shallowJson.optional(), sealed: sealed.optional() })
    .transform(({ input, expect, sealed }) => ({
      input,
      ...(expect !== undefined && { expect }),
      ...(sealed && { sealed }),
    }));
}

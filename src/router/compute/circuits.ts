/**
 * The circuits for which tasks can be submitted: those in the code, and those that operators registered. This isolate reads a
 * registered circuit once and keeps it with its prepared key, because a name never changes its meaning. Whether the circuit
 * still takes tasks is checked when a submission is applied.
 */

import * as z from "zod";
import { identifier } from "../../api/fields.ts";
import { problem, type Result } from "../../api/problem.ts";
import { sealed } from "../../api/sealed.ts";
import type { Configuration } from "../../config/configuration.ts";
import { taskContext } from "../../proofs/context.ts";
import { type CanonicalInput, type Circuit, circuitsOf, type Steps } from "../../proofs/index.ts";
import { type Judged, judged } from "../../proofs/malformed.ts";
import { circuitDefinition, isWitnessOnly, statementOf } from "../../proofs/registered/index.ts";
import { inOneStep } from "../../proofs/steps.ts";
import { hasResultFile, isVerified } from "../../proofs/systems/catalog.ts";
import { checkClearInput, type PublicParts } from "../../proofs/systems/clear-input.ts";
import { shallowJson } from "../../proofs/systems/fields.ts";
import { systemNamed, systemOf } from "../../proofs/systems/index.ts";
import { type Accepted, InvalidField } from "../../proofs/systems/system.ts";
import type { SubmittedTask } from "../../state-machine/records.ts";
import type { CircuitView } from "../../state-machine/views.ts";
import type { Cluster } from "../cluster-client/cluster-client.ts";
import { BoundedCache } from "./bounded-cache.ts";

/** What a proof of a task must state, as the task stores it. */
export type TaskStatement = Pick<
  SubmittedTask,
  "public_inputs" | "merkle_root" | "context" | "expected_values" | "verified"
>;

/** Built-in circuits add nothing to `valid`: their tasks have all signals. */
export type ProofVerdict = Judged<Partial<Accepted>>;

/** A circuit as the routes of tasks and leases need it. */
export interface TaskCircuit
  extends Pick<
    Circuit,
    "name" | "circuit_type" | "vk_hash" | "verifying_key" | "input" | "quick" | "contradiction"
  > {
  readonly registered?: true;
  /** What a worker must announce to get its tasks. */
  readonly capability?: string | undefined;
  /** Each task must bring the file `witness`. */
  readonly witness_only?: boolean;
  readonly signal_count: number;
  /** The JSON of a registered key, which may have fields that verification does not use. */
  readonly key_bytes: number;
  /** What makes two submissions the same task, if this is not all of the input. */
  content?(input: CanonicalInput): CanonicalInput;
  statement(
    task: Parameters<Circuit["statement"]>[0],
  ): Steps<TaskStatement & { readonly warnings?: readonly string[] }>;
  verify(
    proof: unknown,
    public_inputs: unknown,
    statement: Pick<TaskStatement, "public_inputs" | "expected_values">,
  ): Steps<ProofVerdict>;
}

/** Memory for a prepared key besides its text, and for each of its signals. */
const KEY_BYTES = 130_000;
const KEY_BYTES_PER_SIGNAL = 450;
/** Registered circuits in this isolate. */
const prepared = new BoundedCache<TaskCircuit>(8_000_000);
/** A batch holds its circuits also after the cache has dropped them. This is room for 500 keys of 256 signals. */
const BATCH_KEY_BYTES_MAX = 24_000_000;

/** The size of a signal in the JSON of a task. */
const SIGNAL_BYTES = 80;
/** Up to this number, signals count as part of the fixed size of a task. */
const FEW_SIGNALS = 256;

/** The room for the signals of a task. They can be far larger than its input, so limits in bytes count them with it. */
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
  // Requests that read it at the same time share one prepared key.
  const value = prepared.get(name) ?? found.value;
  prepared.set(name, value, KEY_BYTES + value.key_bytes + KEY_BYTES_PER_SIGNAL * value.signal_count);
  return { ok: true, value };
}

/** Looks up many circuits, most of which may be unknown, with one read for all of them. */
export async function circuitsNamed(
  context: Parameters<typeof circuitNamed>[0],
  names: ReadonlySet<string>,
): Promise<ReadonlyMap<string, Result<TaskCircuit>>> {
  const builtIn = circuitsOf(context.configuration);
  const asked = [...names].filter(
    (name) => !builtIn.has(name) && !prepared.has(name) && identifier.safeParse(name).success,
  );
  const read =
    asked.length === 0
      ? undefined
      : await context.cluster.read(
          { type: "circuit-keys", names: asked, capabilities: "all" },
          "linearizable",
        );
  const found = new Map<string, Result<TaskCircuit>>();
  let bytes = 0;
  for (const name of names) {
    if (bytes > BATCH_KEY_BYTES_MAX) found.set(name, TOO_MANY_KEYS);
    else if (!asked.includes(name)) found.set(name, await circuitNamed(context, name));
    else if (read?.ok === false) found.set(name, read);
    else found.set(name, read?.value.result[name] ? await circuitNamed(context, name) : unknown(name));
    const circuit = found.get(name);
    if (circuit?.ok) bytes += circuit.value.key_bytes;
  }
  return found;
}

/** Any replica can answer. Only a circuit that it does not know needs a linearizable read. */
async function readCircuit(cluster: Cluster, name: string): Promise<Result<TaskCircuit>> {
  if (!identifier.safeParse(name).success) return unknown(name);
  for (const consistency of ["stale", "linearizable"] as const) {
    const read = await cluster.read({ type: "circuit", name }, consistency);
    if (!read.ok) return read;
    const { result: circuit } = read.value;
    if (circuit?.definition !== undefined) {
      // A proof that this router cannot verify is not invalid: its pool sends it again.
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

function taskCircuit(circuit: Circuit): TaskCircuit {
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
        const { public_inputs, public_values: expected_values, warnings = [] } = result.statement;
        return {
          warnings,
          public_inputs,
          ...(hasContext ? { context } : {}),
          ...(hasResultFile(definition.system) && { verified: isVerified(definition.system) }),
          ...(expected_values === undefined ? {} : { expected_values }),
        };
      }),
    verify(proof, public_inputs, { public_inputs: expected, expected_values }) {
      const condition = expected_values === undefined ? {} : { public_values: expected_values };
      return judged(verifyProof({ public_inputs: expected, ...condition }, { proof, public_inputs }));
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

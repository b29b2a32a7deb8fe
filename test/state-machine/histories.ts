/**
 * Generates random command histories for property tests. A step is described relative to the current state,
 * such as "the third lease" or "the wrong worker". `bodyOf` turns it into a concrete command by inspecting
 * the first machine that runs the history. Other machines can then replay that machine's log.
 */
import type { Caller, CommandBody, FailureCause, TaskAction } from "../../src/state-machine/index.ts";
import { FAILURE_CAUSES, LEASE_PHASES } from "../../src/state-machine/records.ts";
import { RULE } from "../../src/state-machine/rules.ts";
import { INLINE_INPUT_BYTES_MAX } from "../../src/state-machine/state/state.ts";
import fc from "../support/properties.ts";
import { type Machine, putCircuit, putOperation, taskOf } from "./machine.ts";

export const WORKERS = ["w0", "w1", "w2", "w3"] as const;
const CIRCUITS = [["merkle"], ["range"], ["merkle", "range", "r0", "r1"], []] as const;
/**
 * Delays between steps. Most are short, but some exceed a minute or a day, and one is negative, as can happen
 * after a leader change.
 */
const PAUSES_MS = [0, 0, 0, 1, 20, 900, 1_100, 5_000, 12_000, 61_000, 25 * 3_600_000, -2_000];

const NOTHING = { type: "advance-tasks", limit: 0 } as const;

const TTLS_MS = [500, 30_000, 24 * 3_600_000];
const DELAYS_MS = [0, 1, 1_000, 10_000];
const DEADLINES_MS = [1, 1_000, 15_000, 3_600_000];

/** The callers that a step can use. A step without one behaves as in a cluster without tokens. */
const CALLERS: readonly Caller[] = [
  { owner: "ann" },
  { owner: "ben" },
  { owner: "ops", operator: true },
  { owner: "cy", separate: true },
  { owner: "di", separate: true },
];
/** The labels that workers have and tasks require. The last set includes all others. */
export const LABELS = [{}, { size: "large" }, { gpu: "yes" }, { size: "large", gpu: "yes" }] as const;
export const PAUSABLE = ["merkle", "range", "r0"] as const;

const task = fc.nat(24);
const worker = fc.nat(WORKERS.length - 1);
const boot = fc.nat(1);
const lease = fc.nat(1_000);
/** The index of a registered circuit: `r0`, `r1` or `r2`. */
const circuit = fc.nat(2);
const pause = fc.nat(PAUSES_MS.length - 1);

/**
 * One step of a history. If `fleet` is set, `withFleetFields` uses it to choose which optional fields from
 * state machine version 9 to add to the command.
 */
export type Step = { readonly pause: number; readonly by?: number; readonly fleet?: number } & (
  | {
      readonly do: "submit";
      task: number;
      content: number;
      priority: number;
      attempts: number;
      limit: boolean;
      range: boolean;
      registered?: number;
      requires?: number;
      erase?: boolean;
      delay?: number;
      deadline?: number;
      key?: number;
    }
  | { readonly do: "batch"; tasks: readonly number[]; key?: number }
  | { readonly do: "cancel" | "retry" | "delete"; task: number }
  | { readonly do: "hold"; circuit: number; paused: boolean }
  | { readonly do: "purge"; age: number }
  | { readonly do: "change"; tasks: readonly number[]; action: TaskAction }
  | { readonly do: "forget"; age: number; limit: number }
  | { readonly do: "advance"; limit: number }
  | { readonly do: "register"; worker: number; boot: number; slots: number; circuits: number }
  | { readonly do: "grant"; worker: number; max: number }
  | { readonly do: "start" | "release" | "resume" | "renew"; lease: number }
  | { readonly do: "complete"; lease: number; stranger: boolean; digest: number; next?: number }
  | { readonly do: "reject"; lease: number; stranger: boolean }
  | { readonly do: "fail"; lease: number; stranger: boolean; retryable: boolean; cause?: FailureCause }
  | { readonly do: "expire"; lease: number; timed_out: boolean }
  | { readonly do: "state"; worker: number; boot: number; state: number }
  | { readonly do: "drain" | "remove"; worker: number }
  | { readonly do: "event"; body: number; key?: number }
  | { readonly do: "operate"; operation: number; payload: number; ttl: number; late: boolean }
  | { readonly do: "erase"; back: number }
  | { readonly do: "clean" }
  | { readonly do: "circuit"; circuit: number; key: number; url: number }
  | { readonly do: "retire"; circuit: number }
  | { readonly do: "repeat"; back: number }
  | { readonly do: "report"; lease: number; phase: number }
);

/** Builds the generator for one kind of step. `absent` lists the optional fields. */
function make(
  name: Step["do"],
  shape: Record<string, fc.Arbitrary<unknown>>,
  absent: readonly string[] = [],
) {
  const requiredKeys: string[] = [
    "do",
    "pause",
    ...Object.keys(shape).filter((key) => !absent.includes(key)),
  ];
  const by = fc.nat(CALLERS.length - 1);
  const all: Record<string, fc.Arbitrary<unknown>> = { do: fc.constant(name), pause, by, ...shape };
  const record = fc.record(all, { requiredKeys });
  return record as unknown as fc.Arbitrary<Step>;
}

const submit = {
  task,
  content: fc.nat(20),
  priority: fc.integer({ min: -2, max: 2 }),
  attempts: fc.integer({ min: 1, max: 4 }),
  limit: fc.boolean(),
  range: fc.boolean(),
  registered: circuit,
  requires: fc.nat(LABELS.length - 1),
  erase: fc.boolean(),
  delay: fc.nat(3),
  deadline: fc.nat(3),
  key: fc.nat(5),
};
const stranger = fc.boolean();
const step = fc.oneof(
  { weight: 8, arbitrary: make("submit", submit, ["registered", "requires", "delay", "deadline", "key"]) },
  {
    weight: 2,
    arbitrary: make("batch", { tasks: fc.array(task, { maxLength: 5 }), key: fc.nat(5) }, ["key"]),
  },
  // A batch large enough that its response is stored in a separate record.
  { weight: 1, arbitrary: make("batch", { tasks: fc.array(task, { minLength: 17, maxLength: 20 }) }) },
  {
    weight: 2,
    arbitrary: make("change", {
      tasks: fc.array(task, { maxLength: 5 }),
      action: fc.constantFrom("cancel", "retry", "delete"),
    }),
  },
  { weight: 1, arbitrary: make("forget", { age: fc.nat(3), limit: fc.nat(4) }) },
  { weight: 1, arbitrary: make("delete", { task }) },
  { weight: 1, arbitrary: make("hold", { circuit, paused: fc.boolean() }) },
  { weight: 1, arbitrary: make("purge", { age: fc.nat(3) }) },
  { weight: 2, arbitrary: make("cancel", { task }) },
  { weight: 2, arbitrary: make("retry", { task }) },
  { weight: 2, arbitrary: make("advance", { limit: fc.nat(4) }) },
  {
    weight: 3,
    arbitrary: make("register", { worker, boot, slots: fc.nat(4), circuits: fc.nat(CIRCUITS.length - 1) }),
  },
  { weight: 8, arbitrary: make("grant", { worker, max: fc.nat(5) }) },
  { weight: 4, arbitrary: make("start", { lease }) },
  {
    weight: 5,
    arbitrary: make("complete", { lease, stranger, digest: fc.nat(1), next: fc.nat(2) }, ["next"]),
  },
  { weight: 2, arbitrary: make("reject", { lease, stranger }) },
  { weight: 2, arbitrary: make("fail", { lease, stranger, retryable: fc.boolean() }) },
  {
    weight: 4,
    arbitrary: make("fail", {
      lease,
      stranger,
      retryable: fc.constant(true),
      cause: fc.constantFrom(...FAILURE_CAUSES),
    }),
  },
  { weight: 3, arbitrary: make("resume", { lease }) },
  { weight: 3, arbitrary: make("renew", { lease }) },
  { weight: 2, arbitrary: make("release", { lease }) },
  { weight: 2, arbitrary: make("expire", { lease, timed_out: fc.boolean() }) },
  { weight: 2, arbitrary: make("state", { worker, boot, state: fc.nat(2) }) },
  { weight: 1, arbitrary: make("drain", { worker }) },
  { weight: 1, arbitrary: make("remove", { worker }) },
  { weight: 2, arbitrary: make("event", { body: fc.nat(2), key: fc.nat(5) }, ["key"]) },
  {
    weight: 3,
    arbitrary: make("operate", {
      operation: fc.nat(5),
      payload: fc.nat(1),
      ttl: fc.nat(TTLS_MS.length - 1),
      late: fc.boolean(),
    }),
  },
  { weight: 1, arbitrary: make("erase", { back: fc.nat(30) }) },
  { weight: 1, arbitrary: make("clean", {}) },
  { weight: 3, arbitrary: make("circuit", { circuit, key: fc.nat(1), url: fc.nat(1) }) },
  { weight: 1, arbitrary: make("retire", { circuit }) },
  { weight: 2, arbitrary: make("repeat", { back: fc.nat(12) }) },
);

/**
 * Generates histories that start by registering the workers, so that most later steps have something to act
 * on.
 */
export function histories(stepsMax: number): fc.Arbitrary<readonly Step[]> {
  const opening: Step[] = WORKERS.map((_name, at) => ({
    do: "register",
    pause: 0,
    worker: at,
    boot: 0,
    slots: 2,
    circuits: 2,
  }));
  return fc
    .array(step, { minLength: 1, maxLength: stepsMax, size: "max" })
    .map((steps) => [...opening, ...steps]);
}

/**
 * Like `histories`, but the workers also prefetch and report phases, circuit switching costs and memory
 * shortages.
 */
export function fleetHistories(stepsMax: number): fc.Arbitrary<readonly Step[]> {
  const report = make("report", { lease, phase: fc.nat(LEASE_PHASES.length + 1) });
  const more = fc.record({ fleet: fc.nat(11), report: fc.option(report, { freq: 2 }) });
  return fc
    .tuple(histories(stepsMax), fc.array(more, { minLength: 20, maxLength: 20 }))
    .map(([steps, drawn]) =>
      steps.flatMap((one, at): Step[] => {
        const { fleet = 0, report } = drawn[at % drawn.length] ?? {};
        return [{ ...one, fleet }, ...(report ? [report] : [])];
      }),
    );
}

function withFleetFields(body: CommandBody, pick: number | undefined): CommandBody {
  if (pick === undefined) return body;
  const changeMs = { [pick % 2 ? "merkle" : "range"]: 500.5 * pick };
  switch (body.type) {
    case "register-worker": {
      const prefetch = Math.min(pick % 3, body.worker.max_concurrent_tasks - 1);
      const places = { capabilities: ["phases"], ...(prefetch > 0 && { prefetch }) };
      return pick === 0 ? body : { ...body, worker: { ...body.worker, ...places } };
    }
    case "grant-leases":
      return { ...body, change_ms: changeMs };
    case "complete-lease":
      return body.next
        ? { ...body, next: { ...body.next, change_ms: changeMs } }
        : { ...body, calculator: String(pick).padStart(16, "0") };
    case "fail-lease":
      return { ...body, fault_wait_ms: DELAYS_MS[pick % 4] ?? 0, ...(pick % 3 === 0 && { lacks: "memory" }) };
    case "put-circuit":
      return { ...body, circuit: { ...body.circuit, ...(pick > 3 && { max_runtime_ms: 1_000 * pick }) } };
    default:
      return body;
  }
}

/** Advances the clock by the step's delay, and applies its command to the machine. */
export function take(machine: Machine, one: Step): ReturnType<Machine["apply"]> {
  machine.time += PAUSES_MS[one.pause] ?? 0;
  const by = CALLERS[one.by ?? CALLERS.length];
  if (one.do !== "repeat")
    return machine.apply({ ...withFleetFields(bodyOf(machine, one), one.fleet), ...(by && { by }) });
  const entry = machine.log[Math.max(0, machine.log.length - 1 - one.back)];
  if (entry === undefined) throw new Error("nothing to repeat: the history has no opening");
  const { v: _v, id, ...body } = entry.command;
  return machine.apply(body as CommandBody, id);
}

// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: A flat switch with one case per step, in which each optional field counts as a branch.
function bodyOf(machine: Machine, one: Exclude<Step, { readonly do: "repeat" }>): CommandBody {
  switch (one.do) {
    case "submit": {
      const { task_id, content_hash } = { task_id: `t${one.task}`, content_hash: `c${one.content}` };
      const limit = one.limit ? { max_runtime_ms: 3_000 } : {};
      const builtIn = { circuit: one.range ? "range" : "merkle" };
      const circuit =
        one.registered === undefined
          ? builtIn
          : { circuit: `r${one.registered}`, registered: true as const, public_inputs: ["1", null] };
      const time = {
        ...(one.delay === undefined ? {} : { delay_ms: DELAYS_MS[one.delay] ?? 0 }),
        ...(one.deadline === undefined ? {} : { deadline: machine.time + (DEADLINES_MS[one.deadline] ?? 0) }),
      };
      const { priority, attempts: maxAttempts } = one;
      // Make every other input too large to be stored inline in its task's record.
      const large = one.content % 2 === 0 ? {} : { input_bytes: INLINE_INPUT_BYTES_MAX + 1 };
      const key =
        one.key === undefined ? {} : { client_key: { scope: "s", key: `k${one.key}`, digest: content_hash } };
      return {
        type: "submit-task",
        task: taskOf({
          task_id,
          content_hash,
          ...circuit,
          priority,
          max_attempts: maxAttempts,
          ...limit,
          ...time,
          ...large,
          ...(one.requires === undefined ? {} : { requires: LABELS[one.requires] ?? {} }),
        }),
        ...(one.erase && { input_retention: "until-proved" }),
        ...key,
      };
    }
    case "batch": {
      const items = one.tasks.map((at, index) => ({
        index,
        task: taskOf({
          task_id: `t${at}`,
          content_hash: `c${at % 20}`,
          ...(at < 12 && { requires: LABELS[at % LABELS.length] ?? {} }),
        }),
      }));
      const key =
        one.key === undefined
          ? {}
          : { client_key: { scope: "b", key: `k${one.key}`, digest: one.tasks.join() } };
      return {
        type: "submit-batch",
        items,
        ...key,
        ...(items.length % 2 === 0 && { input_retention: "until-proved" }),
      };
    }
    case "change": {
      const taskIds = one.tasks.map((at) => `t${at}`);
      return { type: "change-tasks", action: one.action, task_ids: taskIds };
    }
    case "forget": {
      const endedBefore = machine.time - (DEADLINES_MS[one.age] ?? 0);
      return { type: "forget-tasks", ended_before: endedBefore, limit: one.limit };
    }
    case "delete":
      return { type: "delete-task", task_id: `t${one.task}` };
    case "hold": {
      const name = PAUSABLE[one.circuit] ?? "r0";
      return { type: "pause-circuit", name, registered: name === "r0", paused: one.paused };
    }
    case "purge":
      return { type: "purge-copies", erased_by: machine.time - (DEADLINES_MS[one.age] ?? 0) };
    case "cancel":
      return { type: "cancel-task", task_id: `t${one.task}` };
    case "retry":
      return { type: "retry-task", task_id: `t${one.task}` };
    case "advance":
      return { type: "advance-tasks", limit: one.limit };
    case "register": {
      const circuits = CIRCUITS[one.circuits] ?? [];
      const worker = {
        boot_id: `b${one.boot}`,
        max_concurrent_tasks: one.slots,
        circuits,
        labels: LABELS[(one.worker + one.boot) % LABELS.length] ?? {},
      };
      return { type: "register-worker", worker: { worker_id: workerAt(one.worker), ...worker } };
    }
    case "grant": {
      const workerId = workerAt(one.worker);
      const bootId = machine.coordinator.workerRecord(workerId)?.boot_id ?? "none";
      return {
        type: "grant-leases",
        worker_id: workerId,
        boot_id: bootId,
        max: one.max,
        nonce: nonceOf(machine),
      };
    }
    case "start":
      return { type: "start-leases", lease_ids: [leaseAt(machine, one.lease).lease_id] };
    case "report": {
      const { lease_id } = leaseAt(machine, one.lease);
      const reports = [{ lease_id, phase: LEASE_PHASES[one.phase] ?? "waiting" }];
      return { type: "start-leases", lease_ids: [lease_id], reports };
    }
    case "resume": {
      const attempts = machine.tasks().flatMap(({ attempts }) => attempts);
      const lost = attempts.filter(({ outcome }) => outcome === "missing" || outcome === "worker-lost");
      return { type: "start-leases", lease_ids: lost.map(({ lease_id }) => lease_id) };
    }
    case "renew": {
      const known = machine.coordinator.lease(leaseAt(machine, one.lease).lease_id)?.task;
      const [contentHash = "c0"] = known?.content_hash.split(" ") ?? [];
      const url = { input: { url: `u${one.lease}` }, input_bytes: INLINE_INPUT_BYTES_MAX + (one.lease % 2) };
      return {
        type: "submit-task",
        task: taskOf({ task_id: `n${one.lease}`, content_hash: contentHash, ...url }),
      };
    }
    case "complete": {
      const next =
        one.next === undefined
          ? {}
          : { next: { max: one.next, boot_id: `b${one.lease % 2}`, nonce: nonceOf(machine) } };
      return {
        type: "complete-lease",
        ...heldBy(machine, one),
        proof: { p: one.digest },
        proof_digest: `d${one.digest}`,
        ...next,
      };
    }
    case "reject":
      return { type: "reject-proof", ...heldBy(machine, one), reason: "wrong" };
    case "fail":
      return {
        type: "fail-lease",
        ...heldBy(machine, one),
        error_code: "e",
        message: "m",
        retryable: one.retryable,
        ...(one.cause && { cause: one.cause }),
      };
    case "release":
      return { type: "release-lease", ...leaseAt(machine, one.lease) };
    case "expire": {
      const { lease_id } = leaseAt(machine, one.lease);
      return { type: "expire-lease", lease_id, reason: one.timed_out ? "timed-out" : "missing" };
    }
    case "state": {
      const state = (["active", "suspect", "dead"] as const)[one.state] ?? "dead";
      return { type: "set-worker-state", worker_id: workerAt(one.worker), boot_id: `b${one.boot}`, state };
    }
    case "drain":
      return { type: "drain-worker", worker_id: workerAt(one.worker) };
    case "remove":
      return { type: "remove-worker", worker_id: workerAt(one.worker) };
    case "event": {
      const body = `{"n":${one.body}}`;
      const key =
        one.key === undefined ? {} : { client_key: { scope: "e", key: `k${one.key}`, digest: body } };
      return { type: "append-event", kind: "Kind", body, ...key };
    }
    case "circuit":
      return {
        ...putCircuit(`r${one.circuit}`, { key: `k${one.key}`, url: `u${one.url}` }),
        ...(one.url === 1 && { inputs: [{ name: "salt", count: 1 }] }),
      };
    case "retire":
      return { type: "retire-circuit", name: `r${one.circuit}` };
    case "erase": {
      // With `back` at 0, the index is beyond the log.
      const through = Math.max(0, machine.log.length + 1 - one.back);
      return machine.v < RULE.operationGaps ? NOTHING : { type: "delete-operations", through };
    }
    case "clean":
      return machine.v < RULE.backgroundExpiry ? NOTHING : { type: "forget-expired" };
    case "operate": {
      const ttlMs = TTLS_MS[one.ttl] ?? 0;
      const late = one.late ? { not_after: machine.time - one.payload } : {};
      return putOperation(`o${one.operation}`, { payload: `{"n":${one.payload}}`, ttl_ms: ttlMs, ...late });
    }
  }
}

/** Returns a nonce that is unique to the next log entry. */
function nonceOf(machine: Machine): string {
  return machine.log.length.toString(16).padStart(16, "0");
}

function workerAt(at: number): string {
  return WORKERS[at % WORKERS.length] ?? WORKERS[0];
}

/** Picks one of the leases granted so far. It prefers current ones, so that histories make progress. */
function leaseAt(machine: Machine, pick: number): { readonly lease_id: string; readonly worker_id: string } {
  const tasks = machine.tasks();
  const current = tasks.flatMap(({ status, attempts }) =>
    status === "assigned" || status === "in_progress" ? attempts.slice(-1) : [],
  );
  const leases = pick % 3 > 0 && current.length > 0 ? current : tasks.flatMap(({ attempts }) => attempts);
  return leases[pick % Math.max(1, leases.length)] ?? { lease_id: "t0.1", worker_id: WORKERS[0] };
}

function heldBy(
  machine: Machine,
  one: { readonly lease: number; readonly stranger: boolean },
): { lease_id: string; worker_id: string } {
  const { lease_id, worker_id } = leaseAt(machine, one.lease);
  // Sometimes another worker sends the request.
  return { lease_id, worker_id: one.stranger && one.lease % 4 === 0 ? "stranger" : worker_id };
}

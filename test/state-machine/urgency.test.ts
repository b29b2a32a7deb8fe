/**
 * Tests which task a free slot gets, and when a worker loads another proving key. Prefetching doesn't commit
 * a task to a worker, so the scheduler can move the task to another worker or put a more urgent one ahead of
 * it. Heartbeats go through the real leader code.
 */
import { expect, test, vi } from "vitest";
import { WorkerLiveness } from "../../src/replica/leader/worker-liveness.ts";
import type { FailLease } from "../../src/state-machine/commands.ts";
import type { KeyLoadCosts, LeasePhase } from "../../src/state-machine/index.ts";
import type { FailureCause } from "../../src/state-machine/records.ts";
import { Machine } from "./machine.ts";

type Task = Omit<Parameters<Machine["submit"]>[0], "task_id">;

class Fleet extends Machine {
  readonly #liveness = new WorkerLiveness(this.coordinator, 30_000, this.time);

  join(workerId: string, prefetch = 1, circuits = ["merkle", "range"]): void {
    const places = { max_concurrent_tasks: 1 + prefetch, prefetch, capabilities: ["phases"] };
    const worker = { worker_id: workerId, boot_id: "boot-1", circuits, labels: {}, ...places };
    this.apply({ type: "register-worker", worker });
  }

  add(taskIds: string, task: Task = {}): void {
    for (const taskId of taskIds.split(" ")) this.submit({ task_id: taskId, ...task });
  }

  pull(workerId: string, max: number, changeMs?: KeyLoadCosts): readonly string[] {
    return this.offers(workerId, max, changeMs).map(({ lease_id }) => lease_id);
  }

  offers(workerId: string, max: number, changeMs?: KeyLoadCosts) {
    const asked = {
      worker_id: workerId,
      boot_id: "boot-1",
      max,
      nonce: "",
      ...(changeMs && { change_ms: changeMs }),
    };
    const preview = this.coordinator.grantable(workerId, "boot-1", max, this.time, changeMs);
    this.#liveness.pulled?.(workerId, "boot-1", this.time, changeMs);
    const { outcome } = this.apply({ type: "grant-leases", ...asked });
    const granted = "leases" in outcome ? this.coordinator.leases.advised(outcome.leases) : [];
    expect(preview === "yes").toBe(granted.length > 0);
    return granted;
  }

  /** Sends a heartbeat with the given lease phases, and returns the directive for the first lease. */
  beat(workerId: string, phases: Record<string, LeasePhase>): string | undefined {
    return this.answers(workerId, phases)[0]?.directive;
  }

  answers(workerId: string, phases: Record<string, LeasePhase>) {
    const leases = Object.entries(phases).map(([leaseId, phase]) => ({ lease_id: leaseId, phase }));
    const heartbeat = { worker_id: workerId, boot_id: "boot-1", leases };
    const starts = this.#liveness.starts(heartbeat);
    if (starts !== undefined) this.apply(starts);
    const response = this.#liveness.heartbeat(heartbeat, this.time);
    if ("type" in response) throw new Error(response.code);
    for (const command of response.propose) this.apply(command);
    return response.result.leases;
  }

  /** Adds a worker that is proving one task and has prefetched another. */
  busy(workerId: string, running: string, prefetched: string, task: Task = {}): void {
    this.join(workerId);
    this.add(running, { circuit: task.circuit ?? "merkle" });
    this.beat(workerId, { [this.pull(workerId, 1)[0] ?? ""]: "proving" });
    this.add(prefetched, task);
    this.beat(workerId, { [this.pull(workerId, 1)[0] ?? ""]: "waiting" });
  }

  /**
   * Adds a worker and gets it paused by having it fail six bad tasks twice each. Those tasks are then
   * canceled.
   */
  paused(workerId: string): void {
    const bad = "1 2 3 4 5 6";
    this.register(workerId, { slots: 1 });
    this.add(bad);
    for (let failures = 0; failures < 12; failures++) {
      this.pass(60_000);
      this.fail(this.grant(workerId, 1)[0] ?? "", workerId);
    }
    this.apply({ type: "change-tasks", action: "cancel", task_ids: bad.split(" ") });
    expect(this.coordinator.failingWorkers).toBe(1);
  }

  /** Sets the circuit's usual proving time by completing one task in `ms`. */
  measure(circuit: string, ms: number): void {
    this.register("once", { circuits: [circuit] });
    this.add(`first-${circuit}`, { circuit });
    const [leaseId = ""] = this.grant("once", 1);
    this.pass(ms);
    this.complete(leaseId, "once");
    this.apply({ type: "remove-worker", worker_id: "once" });
  }
}

test.each(["merkle", "range"])(
  "an urgent task stuck behind a long proof displaces another pool's prefetched %s task",
  (circuit) => {
    const fleet = new Fleet();
    fleet.busy("slow", "long", "urgent", { priority: 100 });
    fleet.busy("quick", "a", "b", { priority: -100, circuit });
    fleet.add("c d", { priority: -100, circuit });
    fleet.complete("a.1", "quick");
    expect(fleet.beat("quick", { "b.1": "proving" })).toBe("lost");
    expect(fleet.pull("quick", 2)).toEqual(["urgent.2", "b.2"]);
    expect(fleet.beat("slow", { "urgent.1": "waiting" })).toBe("lost");
    expect(fleet.task("b")).toMatchObject({ attempts_spent: 0, losses: 0 });
  },
);

test("a worker without phase reporting also takes over an urgent prefetched task ahead of queued tasks", () => {
  const fleet = new Fleet();
  fleet.busy("slow", "long", "urgent", { priority: 100 });
  fleet.add("a b", { priority: -100 });
  fleet.register("plain");
  expect(fleet.pull("plain", 2)).toEqual(["urgent.2", "a.1"]);
});

test.each(["merkle", "range"])(
  "an urgent %s task overtakes the six tasks that a pool has prefetched",
  (circuit) => {
    const fleet = new Fleet();
    fleet.join("w", 6);
    fleet.add("a b c d e f g");
    const [, ...prefetched] = fleet.pull("w", 7);
    fleet.beat("w", { "a.1": "proving", ...Object.fromEntries(prefetched.map((id) => [id, "waiting"])) });
    fleet.pass(1_000);
    fleet.add("urgent", { priority: 50, circuit });
    expect(fleet.beat("w", { "b.1": "proving" })).toBe("lost");
    expect(fleet.offers("w", 1)).toMatchObject([{ lease_id: "urgent.1", ahead_of: "c.1" }]);
  },
);

test("a heartbeat response corrects the order of a worker's prefetched tasks", () => {
  const fleet = new Fleet();
  fleet.join("w", 2);
  fleet.add("a urgent", { priority: 50 });
  fleet.add("b");
  fleet.pull("w", 3);
  const overtaken = (phases: Record<string, LeasePhase>) =>
    fleet.answers("w", { "a.1": "proving", ...phases }).map(({ ahead_of }) => ahead_of);
  expect(overtaken({ "b.1": "waiting", "urgent.1": "waiting" })).toEqual([undefined, undefined, "b.1"]);
  expect(overtaken({ "urgent.1": "waiting", "b.1": "waiting" })).toEqual([undefined, undefined, undefined]);
});

test.each([
  { type: "pause-circuit", name: "merkle", registered: false, paused: true },
  { type: "drain-worker", worker_id: "w" },
] as const)("a worker that asks again to start a task is told to halt after $type", (command) => {
  const fleet = new Fleet();
  fleet.busy("w", "a", "b");
  expect(fleet.answers("w", { "b.1": "proving" })[0]).not.toHaveProperty("halted");
  fleet.apply(command);
  expect(fleet.answers("w", { "b.1": "proving" })).toMatchObject([{ directive: "continue", halted: true }]);
});

test("a pool can't start a prefetched task while a more urgent lease is still on its way to that pool", () => {
  for (const [listed, directive] of [
    [{}, "lost"],
    [{ "urgent.1": "waiting" }, "continue"],
  ] as const) {
    const fleet = new Fleet();
    fleet.busy("w", "a", "b");
    fleet.add("urgent", { priority: 1 });
    fleet.complete("a.1", "w", { next_max: 1 });
    expect(fleet.beat("w", { "b.1": "proving", ...listed })).toBe(directive);
  }
});

test.each([
  ["a more urgent task of its circuit", 13, "merkle", "lost"],
  ["no task of another circuit", 13, "range", "continue"],
  ["no task by rules 12", 12, "merkle", "continue"],
])("a task that has been displaced twice yields to %s", (_, rules, circuit, third) => {
  const fleet = new Fleet();
  fleet.v = rules;
  fleet.busy("w", "u0", "b");
  const directives = [1, 2, 3].map((nth) => {
    fleet.add(`u${nth}`, { priority: 100, ...(nth === 3 && { circuit }) });
    const directive = fleet.beat("w", { [`b.${nth}`]: "proving" });
    fleet.complete(`u${nth - 1}.1`, "w");
    fleet.pull("w", directive === "lost" ? 2 : 1);
    fleet.beat("w", { [`u${nth}.1`]: "proving", [`b.${nth + 1}`]: "waiting" });
    return directive;
  });
  expect(directives).toEqual(["lost", "lost", third]);
});

/**
 * Sets up worker `w` so that it is proving `u2` and has prefetched `b`, which has already been displaced
 * twice.
 */
function movedTwice(fleet: Fleet): void {
  fleet.busy("w", "u0", "b");
  for (const nth of [1, 2]) {
    fleet.add(`u${nth}`, { priority: 100 });
    fleet.beat("w", { [`b.${nth}`]: "proving" });
    fleet.complete(`u${nth - 1}.1`, "w");
    fleet.pull("w", 2);
    fleet.beat("w", { [`u${nth}.1`]: "proving", [`b.${nth + 1}`]: "waiting" });
  }
}

test.each([
  ["makes way for a more urgent one", 100, "lost"],
  ["does not make way for an overdue one", 0, "continue"],
])(
  "after an upgrade to version 13, a task that was displaced twice %s on another worker",
  (_, priority, directive) => {
    const fleet = new Fleet();
    fleet.v = 12;
    movedTwice(fleet);
    fleet.busy("slow", "long", "other", { priority, deadline: fleet.time + 15_000 });
    fleet.v = 13;
    fleet.pass(10_000);
    fleet.complete("u2.1", "w");
    expect(fleet.beat("w", { "b.3": "proving" })).toBe(directive);
    expect(fleet.pull("w", 1)).toEqual(directive === "lost" ? ["other.2"] : []);
  },
);

test.each([
  [12, "overdue.2"],
  [13, "urgent.1"],
])(
  "in state machine version %i, when an overdue task gives its circuit the next slot, the grant is %s",
  (rules, leaseId) => {
    const fleet = new Fleet();
    fleet.v = rules;
    fleet.measure("merkle", 1_000);
    fleet.busy("slow", "long", "overdue");
    fleet.pass(20_000);
    fleet.add("rival", { circuit: "range" });
    fleet.add("urgent", { priority: 1 });
    fleet.join("free", 0);
    // The worker has already loaded the proving key for `range`, so `rival` would normally be scheduled next.
    expect(fleet.pull("free", 1, { merkle: 1_000 })).toEqual([leaseId]);
  },
);

test.each([
  ["has the same priority", {}],
  ["is younger by more than its priority is worth", { priority: 1 }],
  ["belongs to another tenant", { priority: 100, owner: "a", takes_turns: true }],
  ["needs a label that the worker lacks", { priority: 100, requires: { gpu: "a100" } }],
  ["is not due", { priority: 100, delay_ms: 60_000 }],
] as const)("a prefetched task isn't displaced by a task that %s", (_, other) => {
  const fleet = new Fleet();
  fleet.busy("w", "a", "b");
  fleet.pass(61_000);
  fleet.add("other", other);
  expect(fleet.beat("w", { "b.1": "proving" })).toBe("continue");
});

test("a task isn't displaced if its proof may already have started", () => {
  const fleet = new Fleet();
  fleet.busy("w", "a", "b");
  fleet.beat("w", { "b.1": "fetching" });
  fleet.add("urgent", { priority: 100 });
  expect(fleet.beat("w", { "b.1": "proving" })).toBe("continue");
});

test.each([
  { waited_ms: 19_999, directive: "continue" },
  { waited_ms: 20_000, directive: "lost" },
  { waited_ms: 5_999, deadline_ms: 12_000, directive: "continue" },
  { waited_ms: 6_000, deadline_ms: 12_000, directive: "lost" },
])(
  "at equal priority with 10 s proofs, a prefetched task is moved only once it is overdue: %j",
  ({ waited_ms, deadline_ms, directive }) => {
    const fleet = new Fleet();
    fleet.measure("merkle", 10_000);
    fleet.busy("slow", "long", "stuck", deadline_ms ? { deadline: fleet.time + deadline_ms } : {});
    fleet.pass(waited_ms - 5_000);
    fleet.busy("quick", "a", "b");
    fleet.pass(5_000);
    expect(fleet.beat("quick", { "b.1": "proving" })).toBe(directive);
    expect(fleet.task("stuck").status).toBe(directive === "lost" ? "pending" : "in_progress");
  },
);

test("prefetched tasks aren't moved if they have all waited about equally long", () => {
  const fleet = new Fleet();
  fleet.measure("merkle", 1_000);
  fleet.busy("v", "a", "b");
  fleet.pass(1_000);
  fleet.busy("w", "c", "d");
  fleet.pass(5_000);
  expect(fleet.beat("w", { "d.1": "proving" })).toBe("continue");
});

test("two backlogs with different priorities share the workers without displacing prefetched tasks", () => {
  const fleet = new Fleet();
  const ids = (prefix: string) => Array.from({ length: 150 }, (_, nth) => prefix + nth).join(" ");
  fleet.add(ids("low"));
  fleet.add(ids("high"), { circuit: "range", priority: 10 });
  fleet.pass(1);
  const pools = ["u", "v", "w"].map((id) => {
    fleet.join(id);
    const leases = [...fleet.pull(id, 2)];
    fleet.beat(id, { [leases[0] ?? ""]: "proving", [leases[1] ?? ""]: "waiting" });
    return { id, leases };
  });
  const refused: string[] = [];
  for (let round = 0; round < 40; round++) {
    for (const { id, leases } of pools) {
      fleet.pass(3_000);
      fleet.complete(leases.shift() ?? "", id);
      if (fleet.beat(id, { [leases[0] ?? ""]: "proving" }) === "lost") refused.push(leases.shift() ?? "");
      leases.push(...fleet.pull(id, 2 - leases.length));
      fleet.beat(id, { [leases[0] ?? ""]: "proving", [leases[1] ?? ""]: "waiting" });
    }
  }
  expect(refused).toEqual([]);
});

test("state machine version 9 never displaces a task that a worker asks to start", () => {
  const fleet = new Fleet();
  fleet.v = 9;
  fleet.busy("w", "a", "b");
  fleet.add("urgent", { priority: 100 });
  expect(fleet.beat("w", { "b.1": "proving" })).toBe("continue");
});

test.each([
  { load_ms: 4_000, queued: "", after_ms: 0, takes: [] },
  { load_ms: 4_000, queued: "c", after_ms: 500, takes: [] },
  { load_ms: 1_000, queued: "", after_ms: 0, takes: ["b.2"] },
  { load_ms: 4_000, queued: "c d", after_ms: 0, takes: ["c.1"] },
  { load_ms: 4_000, queued: "", after_ms: 6_000, takes: ["b.2"] },
])(
  "an idle worker loads a proving key only if waiting for the worker that has it would take too long: %j",
  ({ load_ms, queued, after_ms, takes }) => {
    const fleet = new Fleet();
    fleet.measure("merkle", 2_000);
    fleet.busy("loaded", "a", "b");
    if (queued !== "") fleet.add(queued);
    fleet.join("idle");
    fleet.pass(after_ms);
    expect(fleet.pull("idle", 1, { merkle: load_ms })).toEqual(takes);
  },
);

test.each([
  { failed_by: "loaded", takes: ["b.1"] },
  { failed_by: "idle", takes: [] },
])(
  "an idle worker loads a proving key if it is needed to retry a failed task further back in the queue: %j",
  ({ failed_by, takes }) => {
    const fleet = new Fleet();
    fleet.measure("merkle", 2_000);
    for (const workerId of ["loaded", "idle"]) fleet.join(workerId, 0);
    fleet.add("failed");
    fleet.fail(fleet.pull(failed_by, 1)[0] ?? "", failed_by);
    fleet.add("a b", { priority: 5 });
    fleet.beat("loaded", { [fleet.pull("loaded", 1)[0] ?? ""]: "proving" });
    expect(fleet.pull("idle", 1, { merkle: 60_000 })).toEqual(takes);
  },
);

// `pull` also checks that `grantable` agrees with the actual grant. If `grantable` found a task but the grant
// was empty, the leader would immediately propose another grant.
test.each([
  { is_busy: false, takes: ["bad.4"] },
  { is_busy: true, takes: [] },
])(
  "a worker that skips a circuit to avoid loading its key may start, but not prefetch, a repeatedly failed task: %j",
  ({ is_busy, takes }) => {
    const fleet = new Fleet();
    fleet.measure("merkle", 2_000);
    fleet.join("w");
    fleet.add("bad", { circuit: "range", max_attempts: 9 });
    for (let tries = 0; tries < 3; tries++) {
      const [leaseId = ""] = fleet.pull("w", 1);
      fleet.pass(60_000);
      fleet.fail(leaseId, "w");
      fleet.pass(60_000);
    }
    if (is_busy) {
      fleet.add("good", { circuit: "range" });
      fleet.beat("w", { [fleet.pull("w", 1)[0] ?? ""]: "proving" });
    }
    fleet.join("loaded", 0, ["merkle"]);
    fleet.add("a b");
    fleet.beat("loaded", { [fleet.pull("loaded", 1)[0] ?? ""]: "proving" });
    expect(fleet.pull("w", 1, { merkle: 60_000 })).toEqual(takes);
  },
);

// The result must not depend on heartbeat order, because a restarted replica lists the prefetched tasks in a
// different order.
test.each([
  ["u", "v"],
  ["v", "u"],
])(
  "if two prefetched tasks outrank an overdue task, the older is moved (%s reports before %s)",
  (...reporting) => {
    const fleet = new Fleet();
    fleet.measure("merkle", 10_000);
    fleet.busy("slow", "long", "stuck");
    fleet.add("of-u of-v", { priority: 5, delay_ms: 600_000 });
    for (const id of ["u", "v"]) {
      fleet.join(id);
      fleet.add(`long-${id}`);
      fleet.beat(id, { [fleet.pull(id, 1)[0] ?? ""]: "proving" });
    }
    fleet.pass(600_000);
    for (const id of ["u", "v"]) fleet.pull(id, 1);
    for (const id of reporting) fleet.beat(id, { [`of-${id}.1`]: "waiting" });
    fleet.add("queued", { priority: 5 });
    fleet.register("free");
    expect(fleet.pull("free", 1)).toEqual(["of-u.2"]);
  },
);

test("a pull by a worker without the proving key reads each prefetched task only a few times", () => {
  const fleet = new Fleet();
  const workers = 60;
  fleet.measure("merkle", 2_000);
  for (let nth = 0; nth < workers; nth++) fleet.busy(`w${nth}`, `a${nth}`, `b${nth}`, { priority: 50 });
  fleet.join("idle");
  const reads = vi.spyOn(fleet.records, "get");
  expect(fleet.pull("idle", 2, { merkle: 3_000 })).toEqual([]);
  fleet.add("other", { circuit: "range" });
  expect(fleet.pull("idle", 2, { merkle: 3_000 })).toEqual(["other.1"]);
  expect(reads.mock.calls.length).toBeLessThan(20 * workers);
});

test.each([
  ["is empty", []],
  ["has other tasks", ["other"]],
])("a paused worker takes over an urgent task when the queue %s", (_, queued) => {
  const fleet = new Fleet();
  fleet.paused("healthy");
  fleet.busy("slow", "long", "urgent", { priority: 100 });
  for (const taskId of queued) fleet.add(taskId);
  expect(fleet.pull("healthy", 1)).toEqual(["urgent.2"]);
});

/**
 * Submits the tasks, has each worker in `failures` fail them, and then has the worker `slow` prefetch them.
 */
function prefetchedAfter(fleet: Fleet, taskIds: string, failures: Record<string, FailureCause>): void {
  fleet.join("slow", 2);
  fleet.add("long");
  fleet.beat("slow", { [fleet.pull("slow", 1)[0] ?? ""]: "proving" });
  fleet.add(taskIds);
  for (const [workerId, cause] of Object.entries(failures)) {
    fleet.register(workerId);
    for (const leaseId of fleet.grant(workerId, 2))
      fleet.apply({
        type: "fail-lease",
        lease_id: leaseId,
        worker_id: workerId,
        cause,
        error_code: "e",
        message: "",
        retryable: true,
      });
    fleet.apply({ type: "remove-worker", worker_id: workerId });
  }
  for (const leaseId of fleet.pull("slow", 2)) fleet.beat("slow", { [leaseId]: "waiting" });
}

test("a paused worker takes over only one twice-failed task per cooldown", () => {
  const fleet = new Fleet();
  fleet.paused("healthy");
  fleet.register("healthy", { slots: 2 });
  prefetchedAfter(fleet, "a b", { x: "machine", y: "machine" });
  expect(fleet.pull("healthy", 2)).toEqual([]);
  fleet.pass(1_000);
  expect([fleet.pull("healthy", 2), fleet.pull("healthy", 1)]).toEqual([["a.4"], []]);
});

test.each([
  ["transient", ["a.3"]],
  ["machine", []],
] as const)(
  "an idle worker takes over a task that it has failed only if the failure was transient: %s",
  (cause, granted) => {
    const fleet = new Fleet();
    failedAndPrefetched(fleet, { cause });
    expect(fleet.pull("idle", 1)).toEqual(granted);
  },
);

type Failure = Partial<Pick<FailLease, "cause" | "lacks">>;

function fail(fleet: Fleet, leaseId: string, failure: Failure): void {
  const report = { worker_id: "idle", error_code: "e", message: "", retryable: true };
  fleet.apply({ type: "fail-lease", lease_id: leaseId, ...report, ...failure });
}

/** The worker `idle` fails the task `a`, and `slow` then prefetches it behind a long proof. */
function failedAndPrefetched(fleet: Fleet, failure: Failure, { times = 1, max_attempts = 4 } = {}): void {
  fleet.join("slow");
  fleet.add("long");
  fleet.beat("slow", { [fleet.pull("slow", 1)[0] ?? ""]: "proving" });
  fleet.register("idle");
  fleet.add("a", { max_attempts });
  for (let nth = 1; nth <= times; nth++) {
    fleet.pass(60_000);
    fail(fleet, fleet.pull("idle", 1)[0] ?? "", failure);
  }
  prefetchBehindLong(fleet);
}

function prefetchBehindLong(fleet: Fleet): void {
  // Add a filler task, because a worker prefetches only if enough tasks remain for idle workers.
  const filler = `filler-${fleet.log.length}`;
  fleet.add(filler, { priority: -100 });
  fleet.beat("slow", { [fleet.pull("slow", 1)[0] ?? ""]: "waiting" });
  fleet.apply({ type: "change-tasks", action: "cancel", task_ids: [filler] });
  expect(fleet.task("a").worker_id).toBe("slow");
}

function proveAnother(fleet: Fleet): void {
  fleet.add(`other-${fleet.log.length}`, { priority: 100 });
  fleet.complete(fleet.pull("idle", 1)[0] ?? "", "idle");
}

test.each<[string, number, Failure, { times?: number; max_attempts?: number }]>([
  ["a fault of its machine", 1, { cause: "machine" }, {}],
  ["twenty faults of its machine", 1, { cause: "machine" }, { times: 20 }],
  ["a failure that spent an attempt", 1, {}, {}],
  ["a failure that left one attempt", 0, {}, { max_attempts: 2 }],
  ["a lack of memory", 0, { cause: "machine", lacks: "memory" }, {}],
])(
  "after %s and then a successful proof, an idle worker takes back %i prefetched tasks",
  (_, taken, failure, options) => {
    const fleet = new Fleet();
    fleet.v = 12;
    failedAndPrefetched(fleet, failure, options);
    proveAnother(fleet);
    expect(fleet.pull("idle", 1)).toEqual([]);
    fleet.v = 13;
    fleet.apply({ type: "adopt-rules" });
    expect(fleet.pull("idle", 1)).toHaveLength(taken);
  },
);

test("a restarted worker takes back a prefetched task that it has failed", () => {
  const fleet = new Fleet();
  failedAndPrefetched(fleet, { cause: "machine" });
  fleet.register("idle", { boot_id: "boot-2" });
  expect(fleet.grant("idle", 1, "boot-2")).toEqual(["a.3"]);
});

test("an otherwise healthy worker stops taking back a task after failing it four more times", () => {
  const fleet = new Fleet();
  failedAndPrefetched(fleet, { cause: "machine" });
  const taken = [1, 2, 3, 4, 5].map(() => {
    proveAnother(fleet);
    const [leaseId] = fleet.pull("idle", 1);
    if (leaseId === undefined) return false;
    fail(fleet, leaseId, { cause: "machine" });
    prefetchBehindLong(fleet);
    return true;
  });
  expect(taken).toEqual([true, true, true, true, false]);
});

test("a grant reads no more records with 1,200 prefetched tasks than with 300", () => {
  const readsBeside = (workers: number): number => {
    const fleet = new Fleet();
    fleet.measure("merkle", 2_000);
    for (let nth = 0; nth < workers; nth++) {
      fleet.join(`w${nth}`, 100);
      for (let task = 0; task <= 100; task++) fleet.add(`t${nth}-${task}`);
      const leases = fleet.pull(`w${nth}`, 101).map((id, at) => [id, at === 0 ? "proving" : "waiting"]);
      fleet.beat(`w${nth}`, Object.fromEntries(leases));
    }
    expect(fleet.coordinator.leases.prefetched()).toBe(100 * workers);
    fleet.register("free", { slots: 4 });
    fleet.add("queued");
    const reads = vi.spyOn(fleet.records, "get");
    // The four pulls cover a queued task, an empty queue, an overdue task, and a task whose proving key the
    // worker must load.
    const granted = [fleet.pull("free", 1), fleet.pull("free", 1)];
    fleet.pass(60_000);
    fleet.add("later");
    granted.push(fleet.pull("free", 1), fleet.pull("free", 1, { merkle: 3_000 }));
    expect(granted.flat()).toEqual(["queued.1", "t0-1.2", "t0-2.2", "t0-3.2"]);
    return reads.mock.calls.filter(([table]) => table === "tasks").length;
  };
  expect(readsBeside(12)).toBe(readsBeside(3));
});

test("an urgent task displaces a prefetched one, even if an older task heads the queue", () => {
  const fleet = new Fleet();
  fleet.add("old");
  fleet.register("other", { slots: 1 });
  fleet.grant("other", 1);
  fleet.pass(600_000);
  fleet.busy("w", "a", "b");
  expect(fleet.leases("w")).toEqual(["a.1", "b.1"]);
  fleet.apply({ type: "release-lease", lease_id: "old.1", worker_id: "other" });
  fleet.add("urgent", { priority: 5 });
  fleet.complete("a.1", "w");
  expect(fleet.beat("w", { "b.1": "proving" })).toBe("lost");
  expect(fleet.task("b").status).toBe("pending");
});

test("a moved task starts ahead of newer tasks that its new worker has prefetched", () => {
  const fleet = new Fleet();
  fleet.busy("slow", "long", "moved");
  fleet.join("w", 2);
  fleet.add("a b");
  expect(fleet.pull("w", 2)).toEqual(["a.1", "b.1"]);
  fleet.beat("w", { "a.1": "proving", "b.1": "waiting" });
  fleet.apply({ type: "release-lease", lease_id: "moved.1", worker_id: "slow" });
  expect(fleet.offers("w", 1)).toMatchObject([{ lease_id: "moved.2", ahead_of: "b.1" }]);
});

test.each([
  [0, "a.1"],
  [100_000, "urgent.2"],
])(
  "a prefetched task must wait long enough to justify another key load: after %i ms, the grant is %s",
  (ms, leaseId) => {
    const fleet = new Fleet();
    fleet.busy("slow", "long", "urgent", { priority: 5, circuit: "range" });
    fleet.pass(ms);
    fleet.add("a");
    fleet.join("w", 0);
    expect(fleet.pull("w", 1, { range: 10_000 })).toEqual([leaseId]);
  },
);

test("after failing a doubted task, a worker runs a new task before another doubted one", () => {
  const fleet = new Fleet();
  fleet.add("a b", { max_attempts: 9 });
  for (const workerId of ["u", "v"]) {
    fleet.register(workerId);
    for (const leaseId of fleet.grant(workerId, 2)) fleet.fail(leaseId, workerId);
    fleet.apply({ type: "remove-worker", worker_id: workerId });
    fleet.pass(60_000);
  }
  fleet.join("w");
  const [first = "", second = ""] = fleet.pull("w", 2);
  fleet.beat("w", { [first]: "proving", [second]: "waiting" });
  fleet.pass(1_000);
  fleet.fail(first, "w");
  fleet.add("new");
  expect(fleet.leases("w")).toEqual([second]);
  expect(fleet.beat("w", { [second]: "proving" })).toBe("lost");
  expect(fleet.pull("w", 1)).toEqual(["new.1"]);
});

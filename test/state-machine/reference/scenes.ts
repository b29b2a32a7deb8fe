/**
 * Scripted command histories for behavior that random histories rarely or never exercise. When a release is
 * recorded, each script runs on that release's state machine.
 */
import type { CommandBody, ExportLine, FailureCause, SubmitTask } from "../../../src/state-machine/index.ts";
import { type Machine, putCircuit, putOperation, taskOf } from "../machine.ts";
import type { HistoryEntry } from "./history.ts";

const MINUTE = 60_000;
const range = (length: number): number[] => Array.from({ length }, (_, nth) => nth);

function fail(machine: Machine, workerId: string, max: number, cause?: FailureCause, message = "m"): void {
  for (const leaseId of machine.grant(workerId, max)) {
    const failure = { lease_id: leaseId, worker_id: workerId, error_code: "e", message, retryable: true };
    machine.apply({ type: "fail-lease", ...failure, ...(cause && { cause }) });
  }
}

/** Imports `lines`, adding an export's header and end line around them. */
function imports(machine: Machine, ...lines: readonly object[]): void {
  const exportId = "x";
  const first = {
    type: "export",
    v: 1,
    export_id: exportId,
    cluster_id: "c",
    applied_index: 9,
    applied_time: 5,
  };
  const all = [{ ...first, events_forgotten: 0 }, ...lines, { type: "end", lines: lines.length + 2 }];
  for (const [nth, item] of all.entries())
    machine.apply({ type: "import-line", export_id: exportId, line: nth + 1, item: item as ExportLine });
}

/** Registers the circuit `c`, and a worker for it that can prefetch tasks and read their parents' results. */
function join(machine: Machine, workerId: string, slots = 2): void {
  const put = putCircuit("c");
  machine.apply({ ...put, circuit: { ...put.circuit, max_runtime_ms: 60 * MINUTE } });
  const abilities = { capabilities: ["after", "phases"], prefetch: 1, circuits: ["c"], labels: {} };
  const worker = { worker_id: workerId, boot_id: "boot-1", max_concurrent_tasks: slots, ...abilities };
  machine.apply({ type: "register-worker", worker });
}

function add(machine: Machine, taskId: string, more: Partial<SubmitTask["task"]> = {}): void {
  machine.submit({ task_id: taskId, circuit: "c", registered: true, ...more });
}

function report(machine: Machine, leaseId: string, phase: "fetching" | "proving" | "waiting"): void {
  machine.apply({ type: "start-leases", lease_ids: [leaseId], reports: [{ lease_id: leaseId, phase }] });
}

const IMPORTED_TASK = {
  ...taskOf({ task_id: "t" }),
  ...{ v: 1, sequence: 1, status: "pending", created_at: 1, created_index: 1 },
  ...{ attempts_spent: 0, losses: 0, grants: 0, attempts: [] },
};

export const SCENES: Readonly<Record<string, (machine: Machine) => readonly HistoryEntry[] | undefined>> = {
  "failures of each cause on two workers"(machine) {
    for (const workerId of ["a", "b"]) machine.register(workerId, { slots: 1 });
    for (const cause of ["machine", "transient", "task"] as const) {
      machine.submit({ task_id: cause, max_attempts: 6 });
      for (const nth of range(24)) {
        fail(machine, nth % 3 === 2 ? "b" : "a", 1, cause, "long ".repeat(300 * (nth % 2)) + nth);
        machine.time += nth % 2 === 0 ? 3_000 : MINUTE;
      }
    }
    return undefined;
  },
  "one task keeps failing while its worker proves another"(machine) {
    join(machine, "a", 3);
    for (const taskId of ["long", "crashes"]) add(machine, taskId);
    for (const leaseId of machine.grant("a", 1)) report(machine, leaseId, "proving");
    for (const _ of range(12)) {
      fail(machine, "a", 1, "machine");
      machine.time += MINUTE;
    }
    return undefined;
  },
  "one task crashes in a slot beside a long proof"(machine) {
    const abilities = { capabilities: ["phases"], circuits: ["c"], labels: {} };
    const worker = { worker_id: "w", boot_id: "boot-1", max_concurrent_tasks: 3, ...abilities };
    machine.apply({ type: "register-worker", worker });
    machine.submit({ task_id: "long", circuit: "c" });
    for (const leaseId of machine.grant("w", 1)) report(machine, leaseId, "proving");
    machine.submit({ task_id: "crashes", circuit: "c" });
    for (const _ of range(12)) {
      fail(machine, "w", 2, "machine");
      machine.pass(2 * MINUTE);
    }
    return undefined;
  },
  "a started proof waits during a drain"(machine) {
    join(machine, "w", 1);
    add(machine, "t");
    const leaseIds = machine.grant("w", 1);
    for (const leaseId of leaseIds) report(machine, leaseId, "proving");
    machine.apply({ type: "drain-worker", worker_id: "w" });
    for (const leaseId of leaseIds) report(machine, leaseId, "fetching");
    return undefined;
  },
  "a busy worker is awaited"(machine) {
    for (const workerId of ["a", "b"]) machine.register(workerId, { slots: 1 });
    machine.submit({ task_id: "long" });
    machine.grant("b", 1);
    machine.submit({ task_id: "t", deadline: machine.time + 100 * MINUTE });
    for (const _ of range(14)) {
      fail(machine, "a", 1);
      machine.time += 8 * MINUTE;
    }
    return undefined;
  },
  "more tasks are kept for a busy worker than a grant skips"(machine) {
    machine.register("large", { slots: 1 });
    machine.register("small", { slots: 500 });
    for (const batch of range(3)) {
      const items = range(350).map((index) => ({ index, task: taskOf({ task_id: `t${batch}-${index}` }) }));
      machine.apply({ type: "submit-batch", items });
    }
    machine.grant("large", 1);
    for (const nth of range(3)) {
      machine.register("small", { slots: 500, boot_id: "boot-0" });
      machine.register("small", { slots: 500 });
      fail(machine, "small", 500, "machine");
      machine.time += nth * MINUTE;
    }
    machine.register("small", { slots: 2, boot_id: "boot-2" });
    machine.grant("small", 2, "boot-2");
    return undefined;
  },
  "a task meets ever new workers"(machine) {
    machine.submit({ task_id: "t" });
    machine.register("other");
    for (const nth of range(206)) {
      machine.register(`w${nth}`);
      fail(machine, `w${nth}`, 1, "machine");
      machine.time += 2_000;
    }
    return undefined;
  },
  "a worker fails everything"(machine) {
    machine.register("a", { slots: 12 });
    for (const nth of range(60)) machine.submit({ task_id: `t${nth}`, priority: nth % 3 });
    for (const _ of range(8)) {
      fail(machine, "a", 12);
      machine.time += 4_000;
    }
    return undefined;
  },
  "a lost worker returns"(machine) {
    machine.register("a");
    machine.submit({ task_id: "t" });
    const leaseIds = machine.grant("a", 1);
    machine.apply({ type: "set-worker-state", worker_id: "a", boot_id: "boot-1", state: "dead" });
    machine.register("a");
    machine.apply({ type: "start-leases", lease_ids: leaseIds });
    return undefined;
  },
  "large inputs of a separate tenant are granted, renewed and erased"(machine) {
    machine.register("a", { slots: 8 });
    const by = { owner: "cy", separate: true } as const;
    const submit = (taskId: string, contentHash: string, url: string): CommandBody => {
      const task = taskOf({
        task_id: taskId,
        content_hash: contentHash,
        input: { url },
        input_bytes: 1_000_000,
      });
      return { type: "submit-task", task, by, input_retention: "until-proved" };
    };
    for (const nth of range(7)) machine.apply(submit(`t${nth}`, `c${nth}`, "old"));
    const [first = "", second = ""] = machine.grant("a", 8);
    machine.apply(submit("again", "c1", "new"));
    machine.complete(first, "a");
    machine.fail(second, "a", false);
    return undefined;
  },
  "a pool drains"(machine) {
    const register = (workerId: string) => {
      const worker = {
        worker_id: workerId,
        boot_id: "b",
        max_concurrent_tasks: 1,
        circuits: [],
        labels: { pool_id: "p" },
      };
      machine.apply({ type: "register-worker", worker });
    };
    for (const workerId of ["p", "p.one"]) register(workerId);
    machine.apply({ type: "drain-worker", worker_id: "p" });
    register("p.two");
    return undefined;
  },
  "a circuit is retired"(machine) {
    machine.apply(putCircuit("r"));
    machine.apply({ type: "retire-circuit", name: "r" });
    return undefined;
  },
  "leaders and members change"(machine) {
    machine.submit({ task_id: "t" });
    const members = (role: "learner" | "voter") => [{ replica_id: "n:1", node_id: "n", role }];
    return [
      ...machine.log,
      { elected: ["n", { index: 2, term: 2, time: machine.time }] },
      { configure: [members("learner"), 3] },
      { configure: [members("voter"), 4] },
    ];
  },
  "an import has a leased task"(machine) {
    const attempts = [{ lease_id: "t.1", worker_id: "a", boot_id: "b", granted_at: 2 }];
    imports(machine, {
      type: "task",
      record: { ...IMPORTED_TASK, status: "in_progress", grants: 1, attempts },
    });
    machine.apply(putOperation("o"));
    return undefined;
  },
  "an import has an open task without input"(machine) {
    imports(machine, { type: "task", record: { ...IMPORTED_TASK, input: null } });
    return undefined;
  },
  "an import has a pause"(machine) {
    imports(machine, { type: "pause", record: { v: 1, circuit: "merkle" } });
    return undefined;
  },
  "an import has a retired circuit with its key"(machine) {
    imports(machine, {
      type: "circuit",
      record: { v: 1, name: "r", vk_hash: "h", retired: true, definition: {} },
    });
    return undefined;
  },
  "an import has a file"(machine) {
    const file = {
      v: 1,
      file_id: "f",
      sha256: "0",
      bytes: 1,
      state: "complete",
      part_bytes: 1,
      parts: ["p"],
    };
    imports(machine, { type: "file", record: { ...file, revision: 1, holds: 1, references: [], due: 9e12 } });
    return undefined;
  },
  "a pipeline fails, is retried, and is submitted again more urgently"(machine) {
    join(machine, "a");
    add(machine, "leaf", { tags: ["old"], deadline: machine.time + 500 * MINUTE });
    add(machine, "other");
    add(machine, "middle", { after: { leaf: "leaf", other: "other" } });
    add(machine, "top", { after: { middle: "middle" }, priority: 50 });
    add(machine, "again", { content_hash: "content of leaf", tags: ["new"], priority: 90 });
    const [first = ""] = machine.grant("a", 1);
    machine.fail(first, "a", false);
    machine.pass(1);
    for (const taskId of ["leaf", "top"]) {
      machine.apply({ type: "retry-task", task_id: taskId });
      machine.pass(1);
    }
    for (const leaseId of machine.grant("a", 2)) machine.complete(leaseId, "a");
    machine.pass(1);
    machine.apply({ type: "change-tasks", action: "cancel", task_ids: ["middle"] });
    machine.pass(1);
    return undefined;
  },
  "an import with a pipeline is interrupted"(machine) {
    const first = {
      type: "export",
      v: 1,
      export_id: "x",
      cluster_id: "c",
      applied_index: 9,
      applied_time: 5,
    };
    const record = { ...IMPORTED_TASK, status: "cancelled", completed_at: 2 };
    for (const [nth, item] of [
      { ...first, events_forgotten: 0 },
      { type: "task", record },
    ].entries())
      machine.apply({ type: "import-line", export_id: "x", line: nth + 1, item: item as ExportLine });
    machine.apply({ type: "delete-task", task_id: "t" });
    return undefined;
  },
  "tasks are prefetched, recalled and started, while an urgent one arrives"(machine) {
    join(machine, "a");
    for (const nth of range(3)) add(machine, `t${nth}`);
    const [running = "", waiting = ""] = machine.grant("a", 2);
    report(machine, running, "proving");
    report(machine, waiting, "waiting");
    add(machine, "urgent", { priority: 100 });
    machine.time += MINUTE;
    machine.complete(running, "a");
    report(machine, waiting, "proving");
    for (const leaseId of machine.grant("a", 1)) report(machine, leaseId, "waiting");
    join(machine, "b");
    machine.grant("b", 2);
    machine.apply({ type: "drain-worker", worker_id: "b" });
    machine.apply({ type: "set-worker-state", worker_id: "b", boot_id: "boot-1", state: "dead" });
    return undefined;
  },
  "a worker without the key asks for a task that a worker with it is about to begin"(machine) {
    for (const workerId of ["loaded", "empty"]) join(machine, workerId);
    for (const nth of range(3)) add(machine, `t${nth}`);
    const [first = ""] = machine.grant("loaded", 1);
    machine.apply({
      type: "start-leases",
      lease_ids: [first],
      reports: [{ lease_id: first, phase: "proving" }],
    });
    machine.time += 1_000;
    machine.complete(first, "loaded");
    machine.grant("loaded", 1);
    const asking = { worker_id: "empty", boot_id: "boot-1", max: 1, nonce: "", change_ms: { c: MINUTE } };
    machine.apply({ type: "grant-leases", ...asking });
    return undefined;
  },
  "a worker without the key asks for a task, while a worker without its label has prefetched others"(
    machine,
  ) {
    join(machine, "plain", 6);
    for (const nth of range(6)) add(machine, `t${nth}`);
    const [first = "", ...waiting] = machine.grant("plain", 6);
    const reports = waiting.map((leaseId) => ({ lease_id: leaseId, phase: "waiting" as const }));
    machine.apply({
      type: "start-leases",
      lease_ids: [first, ...waiting],
      reports: [{ lease_id: first, phase: "proving" }, ...reports],
    });
    machine.time += 1_000;
    machine.complete(first, "plain");
    const requires = { gpu: "yes" };
    for (const workerId of ["loaded", "empty"])
      machine.register(workerId, { circuits: ["c"], labels: requires });
    for (const taskId of ["running", "next"]) add(machine, taskId, { requires, priority: 100 });
    machine.grant("loaded", 1);
    const asking = { worker_id: "empty", boot_id: "boot-1", max: 1, nonce: "", change_ms: { c: 2_000 } };
    machine.apply({ type: "grant-leases", ...asking });
    return undefined;
  },
  "a worker without the key asks while a failed task waits behind another"(machine) {
    for (const workerId of ["loaded", "empty"]) join(machine, workerId, 3);
    for (const nth of range(3)) add(machine, `t${nth}`);
    const [first = ""] = machine.grant("loaded", 1);
    machine.apply({
      type: "start-leases",
      lease_ids: [first],
      reports: [{ lease_id: first, phase: "proving" }],
    });
    machine.time += 1_000;
    machine.complete(first, "loaded");
    machine.grant("loaded", 1);
    fail(machine, "loaded", 1, "machine");
    add(machine, "ahead", { priority: 100 });
    const asking = { worker_id: "empty", boot_id: "boot-1", max: 2, nonce: "", change_ms: { c: MINUTE } };
    machine.apply({ type: "grant-leases", ...asking });
    return undefined;
  },
  "a proof is rejected through its machine's fault"(machine) {
    machine.register("a");
    machine.submit({ task_id: "t" });
    const [leaseId = ""] = machine.grant("a", 1);
    machine.apply({ type: "reject-proof", lease_id: leaseId, worker_id: "a", reason: "r", cause: "machine" });
    return undefined;
  },
  "a child is retried beside a parent whose own cause was retried"(machine) {
    join(machine, "a");
    for (const taskId of ["x", "y"]) add(machine, taskId);
    add(machine, "replaced", { after: { y: "y" } });
    add(machine, "child", { after: { x: "x", replaced: "replaced" } });
    for (const leaseId of machine.grant("a", 2)) {
      machine.fail(leaseId, "a", false);
      machine.pass(1);
    }
    // Resubmit the content of `replaced`, so that retrying `y` can't reopen that task.
    add(machine, "again", { content_hash: "content of replaced" });
    for (const taskId of ["y", "x"]) {
      machine.apply({ type: "retry-task", task_id: taskId });
      machine.pass(1);
    }
    return undefined;
  },
  "a task has a name, and another a verified file as its proof"(machine) {
    machine.apply({ type: "submit-task", task: taskOf({ task_id: "named" }), name: "block 7" });
    machine.submit({ task_id: "verified", verified: true });
    return undefined;
  },
  "another token completes a lease, and asks for the worker's next one"(machine) {
    const worker = {
      worker_id: "a",
      boot_id: "boot-1",
      max_concurrent_tasks: 1,
      circuits: ["merkle"],
      labels: {},
    };
    const by = (owner: string) => ({ by: { owner } });
    machine.apply({ type: "register-worker", worker, ...by("ann") });
    for (const taskId of ["t0", "t1"]) machine.submit({ task_id: taskId });
    const [leaseId = ""] = machine.grant("a", 1);
    const result = { lease_id: leaseId, worker_id: "a", proof: {}, proof_digest: "p" };
    machine.apply({
      type: "complete-lease",
      ...result,
      next: { max: 1, boot_id: "boot-1", nonce: "" },
      ...by("bob"),
    });
    return undefined;
  },
  "tasks with long histories are cancelled and forgotten"(machine) {
    const attemptsOf = (taskId: string) =>
      range(20).map((nth) => ({
        ...{ lease_id: `${taskId}.${nth + 1}`, worker_id: "a", boot_id: "b", granted_at: 2, ended_at: 3 },
        ...{ outcome: "failed", error: "e".repeat(20_000) },
      }));
    const taskIds = range(12).map((nth) => `t${nth}`);
    const records = taskIds.map((taskId, nth) => ({
      ...IMPORTED_TASK,
      ...{
        task_id: taskId,
        content_hash: taskId,
        sequence: nth + 1,
        grants: 20,
        attempts: attemptsOf(taskId),
      },
    }));
    imports(machine, ...records.map((record) => ({ type: "task", record })));
    machine.apply({ type: "change-tasks", action: "cancel", task_ids: taskIds });
    machine.apply({ type: "forget-tasks", ended_before: machine.time + 1, limit: 100 });
    return undefined;
  },
  "a file is named, and the store fails to delete it"(machine) {
    const file = { file_id: "f", sha256: "0", bytes: 5 };
    const limits = { files: 9, bytes: 99 };
    machine.apply({ type: "open-file", file: { ...file, part_bytes: 9 }, hold_ms: MINUTE, limits });
    machine.apply({ type: "put-file-part", file_id: "f", part: 0, tag: "a" });
    machine.apply({ type: "check-file", file_id: "f", revision: 1, result: "matches" });
    machine.apply({
      type: "open-file",
      file: { ...file, file_id: "g", sha256: "1", part_bytes: 9 },
      hold_ms: 999 * MINUTE,
      limits,
    });
    machine.submit({ task_id: "lost", files: { input: { ...file, file_id: "none" } } });
    machine.submit({ task_id: "t", files: { input: file } });
    for (const type of ["cancel-task", "delete-task"] as const) machine.apply({ type, task_id: "t" });
    machine.time += 60 * MINUTE;
    const files = [{ file_id: "f", emptied: false, failed: true }] as const;
    machine.apply({ type: "sweep-files", began: machine.time, files, error: "full" });
    return undefined;
  },
  "a named hold is released twice"(machine) {
    const file = { file_id: "f", sha256: "0", bytes: 0, part_bytes: 9 };
    const open = { type: "open-file", file, hold_ms: MINUTE, limits: { files: 9, bytes: 99 } } as const;
    for (const key of ["a", "b"]) machine.apply({ ...open, client_key: { scope: "s", key, digest: "d" } });
    for (const key of ["a", "a"])
      machine.apply({
        type: "release-file",
        file_id: "f",
        keep_ms: 0,
        holds: [{ file_id: "f", scope: "s", key }],
      });
    return undefined;
  },
  "a file is in use"(machine) {
    const file = { file_id: "f", sha256: "0", bytes: 0 };
    const limits = { files: 9, bytes: 99 };
    machine.apply({ type: "open-file", file: { ...file, part_bytes: 9 }, hold_ms: MINUTE, limits });
    machine.apply({ type: "check-file", file_id: "f", revision: 0, result: "matches" });
    machine.submit({ task_id: "t", files: { input: file } });
    return undefined;
  },
  "tasks and circuits have fields that older routers cannot read"(machine) {
    machine.submit({ task_id: "text", input: '{"n":9007199254740993}' });
    machine.submit({ task_id: "sealed", sealed_to: "key" });
    const artifacts = { program: { url: "u", sha256: "0", bytes: 1, extension: ".elf" } };
    const definitions = [
      ...["groth16", "sp1", "risc0", "gnark-plonk", "noir"].map((system) => ({ system })),
      ...[{ wrap: "plonk" }, { commitment_hash: "default" }, { sealed_only: true }, { artifacts }],
      { witness_only: true },
    ];
    for (const [nth, definition] of definitions.entries())
      machine.apply({ ...putCircuit(`c${nth}`), definition });
    return undefined;
  },
  "a backup is reported"(machine) {
    machine.apply({ type: "report-backup", folder_id: "f", lacking_files: 0 });
    return undefined;
  },
  "a token is stored and revoked"(machine) {
    machine.apply({ type: "put-token", name: "app", variable: [], sha256: "0".repeat(64), role: "viewer" });
    machine.apply({ type: "revoke-token", name: "app", variable: [] });
    return undefined;
  },
  "a retired circuit is registered again"(machine) {
    machine.apply(putCircuit("c"));
    machine.apply({ type: "retire-circuit", name: "c" });
    machine.apply({ ...putCircuit("c"), revives: true });
    return undefined;
  },
  "a proof names its witness calculator"(machine) {
    join(machine, "a");
    add(machine, "t");
    const [leaseId = ""] = machine.grant("a", 1);
    const proof = { proof: {}, proof_digest: "d", calculator: "0".repeat(16) };
    machine.apply({ type: "complete-lease", lease_id: leaseId, worker_id: "a", ...proof });
    return undefined;
  },
  "a task has transient failures during its last round"(machine) {
    machine.register("a", { slots: 1 });
    machine.submit({ task_id: "t" });
    const failure = { worker_id: "a", error_code: "e", message: "m", retryable: true };
    for (const _ of range(9)) {
      for (const leaseId of machine.grant("a", 1))
        machine.apply({
          type: "fail-lease",
          lease_id: leaseId,
          ...failure,
          cause: "transient",
          fault_wait_ms: 5 * MINUTE,
        });
      machine.pass(2 * MINUTE);
    }
    return undefined;
  },
  "a worker leaves before its turn in the last round"(machine) {
    for (const workerId of ["a", "b"]) machine.register(workerId, { slots: 1 });
    machine.submit({ task_id: "t" });
    const failure = {
      worker_id: "a",
      error_code: "e",
      message: "m",
      retryable: true,
      cause: "machine",
    } as const;
    for (const nth of range(16)) {
      if (nth === 8) machine.apply({ type: "remove-worker", worker_id: "b" });
      for (const leaseId of machine.grant("a", 1))
        machine.apply({ type: "fail-lease", lease_id: leaseId, ...failure, fault_wait_ms: 5 * MINUTE });
      machine.pass(2 * MINUTE);
    }
    return undefined;
  },
  "a prefetched task makes way for urgent ones three times"(machine) {
    join(machine, "a");
    for (const taskId of ["u0", "b"]) add(machine, taskId);
    machine.grant("a", 2);
    for (const nth of [1, 2, 3]) {
      report(machine, `u${nth - 1}.1`, "proving");
      report(machine, `b.${nth}`, "waiting");
      add(machine, `u${nth}`, { priority: 100 });
      const reports = [{ lease_id: `b.${nth}`, phase: "proving" } as const];
      machine.apply({ type: "start-leases", lease_ids: [`b.${nth}`], reports, consent: { unlisted: [] } });
      machine.complete(`u${nth - 1}.1`, "a");
      machine.grant("a", 2);
    }
    return undefined;
  },
  "a repaired worker asks for a prefetched task that it has failed"(machine) {
    join(machine, "slow");
    add(machine, "long");
    for (const leaseId of machine.grant("slow", 1)) report(machine, leaseId, "proving");
    machine.register("idle", { circuits: ["c"] });
    add(machine, "t");
    fail(machine, "idle", 1, "machine");
    // Add a filler task, because a worker prefetches only if enough tasks remain for idle workers.
    add(machine, "filler", { priority: -100 });
    for (const leaseId of machine.grant("slow", 1)) report(machine, leaseId, "waiting");
    machine.apply({ type: "cancel-task", task_id: "filler" });
    add(machine, "other", { priority: 100 });
    for (const leaseId of machine.grant("idle", 1)) machine.complete(leaseId, "idle");
    machine.grant("idle", 1);
    return undefined;
  },
  "a proved task is resent with a file that is gone"(machine) {
    join(machine, "a");
    add(machine, "t", { content_hash: "same" });
    for (const leaseId of machine.grant("a", 1)) machine.complete(leaseId, "a");
    const data = { file_id: "gone", sha256: "0".repeat(64), bytes: 1 };
    add(machine, "again", { content_hash: "same", files: { data } });
    return undefined;
  },
  "an open task is resent with a file that is gone"(machine) {
    join(machine, "a");
    add(machine, "t", { content_hash: "same" });
    const data = { file_id: "gone", sha256: "0".repeat(64), bytes: 1 };
    add(machine, "again", { content_hash: "same", files: { data } });
    return undefined;
  },
  "two senders claim an operation with the same content"(machine) {
    for (const sender of ["one", "two"]) machine.apply(putOperation("claim", { daemon_id: sender }));
    return undefined;
  },
  "a task is imported without an input, and then after its input"(machine) {
    const line = (number: number, item: object) =>
      machine.apply({ type: "import-line", export_id: "x", line: number, item: item as ExportLine });
    const { input, ...task } = taskOf({ task_id: "large", input_bytes: 1_900_000 });
    const progress = { status: "pending", attempts_spent: 0, losses: 0, grants: 0, attempts: [] };
    const record = { ...task, ...progress, v: 1, sequence: 1, created_at: 1 };
    imports(machine, { type: "task", record });
    line(2, { type: "input", task_id: "large", input });
    line(2, { type: "task", record });
    line(3, { type: "end", lines: 3 });
    return undefined;
  },
  "finished tasks are announced after two failed sends"(machine) {
    for (const taskId of ["a", "b"]) {
      add(machine, taskId);
      machine.apply({ type: "cancel-task", task_id: taskId });
    }
    for (const _ of range(2)) machine.apply({ type: "mark-announced", through: 0, error: "unavailable" });
    for (const through of [1, 0, 9]) machine.apply({ type: "mark-announced", through });
    return undefined;
  },
};

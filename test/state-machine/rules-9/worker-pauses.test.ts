/**
 * Tests how state machine version 9 pauses a worker that fails every task, and handles tasks that fail on
 * every worker.
 */
import { describe, expect, test } from "vitest";
import { PAUSE_MAX_MS } from "../../../src/state-machine/apply/worker-pauses.ts";
import type { QueryResults } from "../../../src/state-machine/index.ts";
import { MachineOfRules9 as Machine } from "../machine.ts";

const MINUTE_MS = 60_000;

function submit(machine: Machine, count: number, name = "t"): void {
  for (let at = 0; at < count; at++) machine.submit({ task_id: `${name}${at}` });
}

/** Fails every task that the worker receives for `ms`, and returns the number of failures. */
function failAll(machine: Machine, workerId: string, ms: number): number {
  let failed = 0;
  for (const until = machine.time + ms; machine.time < until; machine.pass(100))
    for (const leaseId of machine.grant(workerId, 5)) {
      machine.fail(leaseId, workerId);
      failed++;
    }
  return failed;
}

function shown(machine: Machine, workerId: string): QueryResults["worker"] {
  return machine.coordinator.query({ type: "worker", worker_id: workerId }) as QueryResults["worker"];
}

describe("a prover that fails everything", () => {
  test("gets a few tasks a minute, not thousands", () => {
    const machine = new Machine();
    machine.register("broken", { slots: 5 });
    submit(machine, 2_000);
    expect(failAll(machine, "broken", MINUTE_MS)).toBeLessThan(200);
    expect(failAll(machine, "broken", 10 * MINUTE_MS)).toBeLessThan(10 * 50);
    expect(machine.coordinator.counts.tasks.failed).toBeLessThan(150);
  });

  test("does not prevent a working prover from completing all tasks", () => {
    const machine = new Machine();
    machine.register("broken", { slots: 5 });
    machine.register("good", { slots: 5 });
    submit(machine, 500);
    while (machine.coordinator.counts.tasks.pending > 0) {
      failAll(machine, "broken", 100);
      for (const leaseId of machine.grant("good", 5)) machine.complete(leaseId, "good");
    }
    expect(machine.coordinator.counts.tasks).toMatchObject({ completed: 500, failed: 0 });
  });

  test("is reported as failing, emits events, and is paused for longer each time", () => {
    const machine = new Machine();
    machine.register("broken", { slots: 1 });
    submit(machine, 700);
    const pauses = Array.from({ length: 700 }, () => {
      const [leaseId = ""] = machine.grant("broken", 1);
      const failure = {
        lease_id: leaseId,
        worker_id: "broken",
        error_code: "exit-127",
        message: "",
        retryable: true,
      };
      machine.apply({ type: "fail-lease", ...failure, cause: "machine" });
      const pause = (shown(machine, "broken")?.paused?.until ?? machine.time) - machine.time;
      if (pause > 0)
        expect([machine.grant("broken", 1), machine.coordinator.failingWorkers]).toEqual([[], 1]);
      machine.time += pause;
      return pause;
    });
    expect([8, 9, 19, 299, 599, 699].map((nth) => pauses[nth])).toEqual([
      0,
      1_000,
      2_000,
      30_000,
      PAUSE_MAX_MS,
      PAUSE_MAX_MS,
    ]);
    const { feed } = machine.coordinator;
    const cursor = feed.open(undefined, true);
    const events = cursor && feed.read(cursor, 10_000, 10_000_000)?.items.map(({ text }) => text);
    const counts = events?.flatMap((text) => /worker\.paused.*"failures":(\d+)/s.exec(text)?.[1] ?? []);
    expect(counts?.slice(0, 3)).toEqual(["10", "20", "30"]);
  });

  test("gets tasks as usual after one accepted proof or a restart", () => {
    for (const redeem of [
      (machine: Machine) => {
        machine.time += 1_000;
        const [leaseId = ""] = machine.grant("w", 1);
        machine.complete(leaseId, "w");
      },
      (machine: Machine) => machine.register("w", { slots: 50, boot_id: "boot-2" }),
    ]) {
      const machine = new Machine();
      machine.register("w", { slots: 50 });
      submit(machine, 100);
      for (const leaseId of machine.grant("w", 10)) machine.fail(leaseId, "w");
      redeem(machine);
      expect(machine.grant("w", 50, machine.coordinator.workerRecord("w")?.boot_id)).toHaveLength(50);
    }
  });

  test("gets one task per cooldown, even if it has many slots", () => {
    const machine = new Machine();
    machine.register("broken", { slots: 100 });
    submit(machine, 200);
    for (const leaseId of machine.grant("broken", 20)) machine.fail(leaseId, "broken");
    const granted = [0, 2_000, 0, 2_000].map((ms) => {
      machine.pass(ms);
      return machine.grant("broken", 50).length;
    });
    expect(granted).toEqual([0, 1, 0, 1]);
  });
});

describe("tasks that fail on every prover", () => {
  test("do not block the only worker for long", () => {
    const machine = new Machine();
    machine.register("only", { slots: 2 });
    submit(machine, 200, "hopeless");
    submit(machine, 200, "good");
    const began = machine.time;
    while (machine.coordinator.counts.tasks.completed < 200) {
      for (const leaseId of machine.grant("only", 2))
        if (leaseId.startsWith("good")) machine.complete(leaseId, "only");
        else machine.fail(leaseId, "only");
      machine.pass(500);
    }
    expect(machine.time - began).toBeLessThan(60 * MINUTE_MS);
  });

  test("don't leave a worker paused after they use up their retries", () => {
    const machine = new Machine();
    machine.register("only", { slots: 1 });
    machine.submit({ task_id: "hopeless", max_attempts: 30 });
    expect(failAll(machine, "only", 60 * MINUTE_MS)).toBe(30);
    machine.submit({ task_id: "good" });
    expect(machine.grant("only", 1)).toEqual(["good.1"]);
  });
});

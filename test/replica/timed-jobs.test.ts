/** Tests how the leader schedules its jobs, on real replicas in virtual time. */
import { afterEach, expect, test, vi } from "vitest";
import type { Engine } from "../../src/replica/engine.ts";
import { TIMED_JOBS } from "../../src/replica/leader/timed-jobs.ts";
import { Group } from "./harness.ts";

/** Ends the test's jobs, so that a leader that is stuck in a loop fails the test instead of hanging it. */
const RUNS_MAX = 5_000;

let group: Group;
afterEach(() => {
  group.release();
  vi.restoreAllMocks();
});

test("two jobs that are declined during a leadership transfer don't keep restarting each other", async () => {
  const engines = new Map<string, Engine>();
  group = await Group.founded({
    round_trip_ms: 40,
    started: (engine, { name }) => engines.set(name, engine),
  });
  const raft = engines.get(group.leader)?.raft;

  // On a host, both of these jobs return a promise that can resolve without any I/O.
  let runs = 0;
  const isDue = () =>
    runs < RUNS_MAX && raft?.status.role === "leader" && raft.status.successor !== undefined;
  for (const job of TIMED_JOBS.filter(({ type }) => type === "forget-tasks" || type === "sweep-files")) {
    const { run } = job;
    vi.spyOn(job, "dueAt").mockImplementation(() => (isDue() ? 0 : Number.POSITIVE_INFINITY));
    vi.spyOn(job, "run").mockImplementation(async (...args) => {
      runs++;
      // Each job ends after the other's command has been declined.
      for (let step = 0; step < (job.type === "sweep-files" ? 20 : 10); step++) await Promise.resolve();
      return run(...args);
    });
  }
  const transfer = group.call(group.leader, "/membership", { change: "transfer" });
  expect(await group.time.outcome(transfer)).toMatchObject({ type: "transferred" });
  expect(runs).toBeGreaterThan(0);
  expect(runs).toBeLessThan(100);
});

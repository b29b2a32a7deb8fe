/**
 * Faults in which a failure is still held against a worker or task after a recovery, or in which scheduling
 * cost grows faster than the queue.
 */
import { type Mutation, test } from "../mutation.ts";

export const evidence: readonly Mutation[] = [
  {
    id: "gauge-never-doubles",
    fault: "after a repair, one machine proves the whole backlog",
    file: "src/state-machine/queries/workload.ts",
    before: "2 ** proved",
    after: "1",
    killer: test(
      "test/state-machine/workload.test.ts",
      "after a repair, the slots wanted for twice-failed tasks double with each proof until they are back to normal",
    ),
  },
  {
    id: "recoveries-not-stored",
    fault: "a replica that restarts asks for fewer machines than the others",
    file: "src/state-machine/state/state.ts",
    before: "meta.recoveries ?? []",
    after: "[]",
    killer: test(
      "test/state-machine/workload.test.ts",
      "after a repair, the slots wanted for twice-failed tasks double with each proof until they are back to normal",
    ),
  },
  {
    id: "recoveries-outlive-failures",
    fault: "a second broken machine image makes the autoscaler start the entire fleet",
    file: "src/state-machine/apply/failures.ts",
    before: "before?.paused_until === undefined",
    after: "false",
    killer: test(
      "test/state-machine/workload.test.ts",
      "a new failure resets the slot doubling, unless its worker is known to fail every task",
    ),
  },
  {
    id: "last-attempt-awaits-broken",
    fault: "a healthy worker leaves the last attempt to one with a dead GPU",
    file: "src/state-machine/scheduling/avoidance.ts",
    before: "[...spent, ...unable]",
    after: "spent",
    killer: test(
      "test/state-machine/failures.test.ts",
      "if the only other worker has failed the task with %s",
    ),
  },
  {
    id: "lost-connection-disqualifies",
    fault: "one lost connection of the good machine lets a broken one spend the last attempt",
    file: "src/state-machine/apply/failures.ts",
    before: '(cause !== "transient" || earlier !== undefined)',
    after: "true",
    killer: test(
      "test/state-machine/failures.test.ts",
      "if the only other worker has failed the task with %s",
    ),
  },
  {
    id: "pause-withholds-prefetched",
    fault: "a paused worker idles while an urgent task waits behind a long proof",
    file: "src/state-machine/apply/prefetching.ts",
    before: 'worker.state === "active" &&',
    after: "isWorking(worker) &&",
    killer: test(
      "test/state-machine/urgency.test.ts",
      "a paused worker takes over an urgent task when the queue %s",
    ),
  },
  {
    id: "takeover-starts-no-pause",
    fault: "a broken worker takes all doubted tasks from the others at once",
    file: "src/state-machine/apply/grant.ts",
    before: "worker.worker_id, granted)",
    after: "worker.worker_id, tasks)",
    killer: test(
      "test/state-machine/urgency.test.ts",
      "a paused worker takes over only one twice-failed task per cooldown",
    ),
  },
  {
    id: "unable-worker-takes-over",
    fault: "a broken worker takes a task back from the one that could prove it",
    file: "src/state-machine/apply/prefetching.ts",
    before: "own !== undefined && isUnable(own)",
    after: "false",
    killer: test(
      "test/state-machine/urgency.test.ts",
      "an idle worker takes over a task that it has failed only if the failure was transient: %s",
    ),
  },
  {
    id: "outdated-causes-passed-on",
    fault: "a bulk retry rewrites a chain once for each leaf",
    file: "src/state-machine/graphs/reopening.ts",
    before: "isOutdated(state, parent) ?",
    after: "false ?",
    killer: test(
      "test/state-machine/pipelines.test.ts",
      "retrying a chain's expired leaves takes only a few writes each: %s first, in batches of %s",
    ),
  },
  {
    id: "prefetched-search-reads-all",
    fault: "each grant looks at all prefetched tasks",
    file: "src/state-machine/scheduling/prefetched.ts",
    before: " || !search.suffices(tree.best)",
    after: "",
    killer: test(
      "test/state-machine/prefetched.test.ts",
      "a search among 6,000 tasks looks at fewer than a hundred",
    ),
  },
  {
    id: "prefetched-best-too-low",
    fault: "an urgent task is overlooked among other prefetched ones",
    file: "src/state-machine/scheduling/prefetched.ts",
    before: "own.priority, after.priority",
    after: "own.priority",
    killer: test(
      "test/state-machine/prefetched.test.ts",
      "a search finds the first matching task as tasks are added and removed",
    ),
  },
  {
    id: "key-load-reads-all-leases",
    fault: "a worker that must load a key reads all prefetched tasks",
    file: "src/state-machine/apply/key-loads.ts",
    before: "state.rules >= RULE.countsPrefetchedForLoads",
    after: "false",
    killer: test(
      "test/state-machine/urgency.test.ts",
      "a grant reads no more records with 1,200 prefetched tasks than with 300",
    ),
  },
  {
    id: "file-forgets-circuits",
    fault: "a limited token gets 404 for its own result",
    file: "src/state-machine/state/file-registry.ts",
    before: "if (file.task_circuits !== undefined) return file;",
    after: "",
    killer: test(
      "test/state-machine/files.test.ts",
      "a circuit-limited token can read its task's %s file, even if many other tasks share it (version %s)",
    ),
  },
];

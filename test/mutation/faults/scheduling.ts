/** Faults in the order of prefetched tasks, in the last round, and in the count of interruptions. */
import { type Mutation, test } from "../mutation.ts";

export const scheduling: readonly Mutation[] = [
  {
    id: "overdue-passes-queue",
    fault: "an overdue prefetched task passes a more urgent one in the queue",
    file: "src/state-machine/apply/urgency.ts",
    before: "state.rules < RULE.urgentBeforeMoved || first === undefined",
    after: "state.rules > 0 || first === undefined",
    killer: test(
      "test/state-machine/urgency.test.ts",
      "in state machine version %i, when an overdue task gives its circuit the next slot, the grant is %s",
    ),
  },
  {
    id: "moved-passes-urgent",
    fault: "a task that was moved twice starts before a more urgent one",
    file: "src/state-machine/apply/urgency.ts",
    before: "isSettled && state.rules < RULE.urgentBeforeMoved",
    after: "isSettled",
    killer: test("test/state-machine/urgency.test.ts", "a task that has been displaced twice yields to %s"),
  },
  {
    id: "moved-yields-to-all",
    fault: "a task that was moved twice still wastes downloads for other circuits",
    file: "src/state-machine/apply/urgency.ts",
    before: "!isSettled || circuit === task.circuit",
    after: "circuit !== undefined",
    killer: test("test/state-machine/urgency.test.ts", "a task that has been displaced twice yields to %s"),
  },
  {
    id: "endless-moves",
    fault: "a task wastes one download after the other",
    file: "src/state-machine/apply/urgency.ts",
    before: "const MOVES_MAX = 2;",
    after: "const MOVES_MAX = 200;",
    killer: test(
      "test/simulated-fleet/incidents.test.ts",
      "an urgent task of another circuit arrives during each proof, and few prefetches are wasted",
    ),
  },
  {
    id: "slow-answer-goes-last",
    fault: "an urgent task goes last in its pool if the answer with its lease was slow",
    file: "worker-sim/pool/jobs/jobs.ts",
    before: "const replaces = this.#finished",
    after: "const replaces = job.keeps_slot && this.#finished",
    killer: test(
      "test/simulated-fleet/simulation.test.ts",
      "an urgent task starts first even if the response that grants its lease is delayed",
    ),
  },
  {
    id: "begun-leases-bar-recall",
    fault: "a machine idles beside a prefetched task that it has begun before",
    file: "src/state-machine/apply/prefetching.ts",
    before: '(state.rules < RULE.repairsRecall || one.outcome === "released")',
    after: "state.rules > 0",
    killer: test(
      "test/simulated-fleet/simulation.test.ts",
      "a pool with no proof timings takes over a task that it started earlier",
    ),
  },
  {
    id: "repair-not-noticed",
    fault: "a repaired worker idles beside a task that it has failed",
    file: "src/state-machine/apply/prefetching.ts",
    before: " && !isRepaired(state, worker, task, own)",
    after: "",
    killer: test(
      "test/state-machine/urgency.test.ts",
      "after %s and then a successful proof, an idle worker takes back %i prefetched tasks",
    ),
  },
  {
    id: "repair-without-evidence",
    fault: "a broken worker takes a task from the good one that has prefetched it",
    file: "src/state-machine/apply/prefetching.ts",
    before: " || worker.failures !== undefined) return false;\n  return !",
    after: ") return false;\n  return !",
    killer: test(
      "test/state-machine/urgency.test.ts",
      "an idle worker takes over a task that it has failed only if the failure was transient: %s",
    ),
  },
  {
    id: "repair-risks-last-attempt",
    fault: "a worker that has spent a task's attempts takes the last one from a good worker",
    file: "src/state-machine/apply/prefetching.ts",
    before: "!outlastsRepair(task, own) && ",
    after: "",
    killer: test(
      "test/state-machine/urgency.test.ts",
      "after %s and then a successful proof, an idle worker takes back %i prefetched tasks",
    ),
  },
  {
    id: "endless-repairs",
    fault: "a small machine takes a large task from the fit one again and again",
    file: "src/state-machine/apply/prefetching.ts",
    before: " && moves(task) < REPAIR_MOVES_MAX",
    after: "",
    killer: test(
      "test/state-machine/urgency.test.ts",
      "an otherwise healthy worker stops taking back a task after failing it four more times",
    ),
  },
  {
    id: "unfit-use-second-wait",
    fault: "failures on unsuitable machines use up the retry window for connection errors",
    file: "src/state-machine/apply/last-round.ts",
    before: ' || cause !== "transient"',
    after: "",
    killer: test(
      "test/state-machine/last-round.test.ts",
      "transient failures fail a task only after lasting for all of fault_wait_ms (version 13 %s)",
    ),
  },
  {
    id: "round-forgets-when-full",
    fault: "a last round never ends while memory is short",
    file: "src/state-machine/apply/last-round.ts",
    before: "return budgetUsage(state) < 1 && ",
    after: "return !isFull(state) && ",
    killer: test(
      "test/state-machine/last-round.test.ts",
      "in version %i at the memory limit, a task is %s while its only capable worker is busy",
    ),
  },
  {
    id: "rounds-without-bound",
    fault: "the last rounds of a backlog exhaust the memory",
    file: "src/state-machine/apply/last-round.ts",
    before: "const ROUNDS_MIN = 64;",
    after: "const ROUNDS_MIN = 64_000;",
    killer: test(
      "test/state-machine/last-round.test.ts",
      "a failing backlog uses bounded memory, and its tasks fail only after the busy worker has tried them",
    ),
  },
  {
    id: "forgotten-spend-last-attempt",
    fault: "broken machines spend the last attempt while memory is short",
    file: "src/state-machine/apply/leases.ts",
    before: "preserveLastAttempt(state, task, given)",
    after: "given",
    killer: test(
      "test/state-machine/last-round.test.ts",
      "in version %i at the memory limit, a task is %s after two workers take turns failing it",
    ),
  },
  {
    id: "newcomers-end-round",
    fault: "spot machines end a task before its only fit machine has tried it",
    file: "src/state-machine/apply/last-round.ts",
    before: "return !one.awaited && (worker.first_registered_at ?? 0) <= overdue_at;",
    after: "return !one.awaited;",
    killer: test(
      "test/state-machine/last-round.test.ts",
      "in version %i, a task is %s after 600 spot machines fail it in its last round",
    ),
  },
  {
    id: "round-forgets-large-fleet",
    fault: "a last round with more than 128 workers forgets some, and never ends",
    file: "src/state-machine/apply/last-round.ts",
    before: "Math.max(FAILED_WORKERS_MAX - 1, needed)",
    after: "FAILED_WORKERS_MAX - 1",
    killer: test(
      "test/state-machine/last-round.test.ts",
      "the last round waits for the only capable worker in a fleet of 400",
    ),
  },
  {
    id: "round-gives-up-large-fleet",
    fault: "a last round with too many workers fails a task that its fit worker has not tried",
    file: "src/state-machine/apply/last-round.ts",
    before: "state.rules < RULE.exactRounds && isGivenUp",
    after: "workers.length >= ROUND_WORKERS_MAX",
    killer: test(
      "test/state-machine/last-round.test.ts",
      "in a fleet too large for a last round, a task doesn't fail before the capable worker has tried it",
    ),
  },
  {
    id: "interrupted-stays-first",
    fault: "a task during which every pool is drained blocks the backlog forever",
    file: "src/state-machine/apply/interruptions.ts",
    before: "const INTERRUPTIONS_MAX = 10;",
    after: "const INTERRUPTIONS_MAX = 10_000;",
    killer: test(
      "test/simulated-fleet/incidents.test.ts",
      "a pool is stopped every ten minutes for a day, and a long proof is ahead of a backlog",
    ),
  },
  {
    id: "interrupted-urgent-stays-first",
    fault: "an urgent task during which every pool is drained stays at the head of the queue",
    file: "src/state-machine/apply/interruptions.ts",
    before: " + Math.max(0, pending.priority) * PRIORITY_STEP_MS",
    after: "",
    killer: test(
      "test/state-machine/interruptions.test.ts",
      "ten interruptions move even an urgent task to the back of the queue, where it stays after a restart",
    ),
  },
  {
    id: "interruptions-before-finalising",
    fault: "a cluster that is not finalised stores a field that the last release cannot import",
    file: "src/state-machine/apply/interruptions.ts",
    before: "state.rules < RULE.countsInterruptions || ",
    after: "",
    killer: test(
      "test/state-machine/interruptions.test.ts",
      "state machine version 12 doesn't record interruptions, but version 13 does",
    ),
  },
];

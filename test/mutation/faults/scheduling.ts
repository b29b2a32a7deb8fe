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
      "by rules %i, the slot that an overdue task wins for its circuit goes to %s",
    ),
  },
  {
    id: "moved-passes-urgent",
    fault: "a task that was moved twice starts before a more urgent one",
    file: "src/state-machine/apply/urgency.ts",
    before: "is_settled && state.rules < RULE.urgentBeforeMoved",
    after: "is_settled",
    killer: test("test/state-machine/urgency.test.ts", "a task that was refused twice makes way for %s"),
  },
  {
    id: "moved-yields-to-all",
    fault: "a task that was moved twice still wastes downloads for other circuits",
    file: "src/state-machine/apply/urgency.ts",
    before: "!is_settled || circuit === task.circuit",
    after: "circuit !== undefined",
    killer: test("test/state-machine/urgency.test.ts", "a task that was refused twice makes way for %s"),
  },
  {
    id: "endless-moves",
    fault: "a task wastes one download after the other",
    file: "src/state-machine/apply/urgency.ts",
    before: "const MOVES_MAX = 2;",
    after: "const MOVES_MAX = 200;",
    killer: test(
      "test/fleet-simulation/incidents.test.ts",
      "an urgent task of another circuit arrives during each proof, and few prefetches are wasted",
    ),
  },
  {
    id: "slow-answer-goes-last",
    fault: "an urgent task goes last in its pool if the answer with its lease was slow",
    file: "worker-sim/pool/jobs.ts",
    before: "const replaces = this.#finished",
    after: "const replaces = job.keeps_slot && this.#finished",
    killer: test(
      "test/fleet-simulation/simulation.test.ts",
      "an urgent task goes first although the answer with its lease was slow",
    ),
  },
  {
    id: "begun-leases-bar-recall",
    fault: "a machine idles beside a prefetched task that it has begun before",
    file: "src/state-machine/apply/prefetching.ts",
    before: '(state.rules < RULE.repairsRecall || one.outcome === "released")',
    after: "state.rules > 0",
    killer: test(
      "test/fleet-simulation/simulation.test.ts",
      "a pool that has timed no proof takes over a task that it has begun before",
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
      "after %s and a proof, an idle worker takes back %i prefetched tasks",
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
      "an idle worker takes over a task that it has failed only after a lost connection: %s",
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
      "after %s and a proof, an idle worker takes back %i prefetched tasks",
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
      "a worker that proves other tasks takes back a task that it cannot prove at most four times",
    ),
  },
  {
    id: "unfit-use-second-wait",
    fault: "the failures of unfit machines use up the time for lost connections",
    file: "src/state-machine/apply/last-round.ts",
    before: ' || cause !== "transient"',
    after: "",
    killer: test(
      "test/state-machine/last-round.test.ts",
      "with rules 13 %s, lost connections end a task one wait after they began, however long the round was",
    ),
  },
  {
    id: "round-forgets-when-full",
    fault: "a last round never ends while memory is short",
    file: "src/state-machine/apply/last-round.ts",
    before: "return usedRoom(state) < 1 && ",
    after: "return !isFull(state) && ",
    killer: test(
      "test/state-machine/last-round.test.ts",
      "by rules %i with full memory, a task is %s while its only fit machine is busy",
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
      "a backlog takes bounded memory, ends no task before its busy machine has tried it, and then ends",
    ),
  },
  {
    id: "forgotten-spend-last-attempt",
    fault: "broken machines spend the last attempt while memory is short",
    file: "src/state-machine/apply/leases.ts",
    before: "sparingLastAttempt(state, task, given)",
    after: "given",
    killer: test(
      "test/state-machine/last-round.test.ts",
      "by rules %i with full memory, a task is %s after two machines have spent its attempts in turn",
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
      "by rules %i, a task is %s after 600 spot machines have failed its last round",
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
      "the last round awaits the fit worker among 50 machines with a pool for each of 8 GPUs",
    ),
  },
  {
    id: "round-gives-up-large-fleet",
    fault: "a last round with too many workers fails a task that its fit worker has not tried",
    file: "src/state-machine/apply/last-round.ts",
    before: "state.rules < RULE.exactRounds && is_given_up",
    after: "workers.length >= ROUND_WORKERS_MAX",
    killer: test(
      "test/state-machine/last-round.test.ts",
      "a fleet that is too large for a last round does not fail a task before its fit worker has tried it",
    ),
  },
  {
    id: "interrupted-stays-first",
    fault: "a task that gets each pool drained holds up a backlog forever",
    file: "src/state-machine/apply/interruptions.ts",
    before: "const INTERRUPTIONS_MAX = 10;",
    after: "const INTERRUPTIONS_MAX = 10_000;",
    killer: test(
      "test/fleet-simulation/incidents.test.ts",
      "a pool is stopped every ten minutes for a day, and a long proof is ahead of a backlog",
    ),
  },
  {
    id: "interrupted-urgent-stays-first",
    fault: "an urgent task that gets each pool drained keeps the head of the queue",
    file: "src/state-machine/apply/interruptions.ts",
    before: " + Math.max(0, pending.priority) * PRIORITY_STEP_MS",
    after: "",
    killer: test(
      "test/state-machine/interruptions.test.ts",
      "an urgent task goes to the end of the queue too, also on a replica that restarts",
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
      "rules 12 store no interruption, and a task that has one needs rules 13",
    ),
  },
];

/**
 * What the leader does because time has passed. The leader's timer and the alarm of an idle group both follow from this list, so a
 * job that is listed here cannot be missed.
 */
import type { Configuration } from "../../config/configuration.ts";
import { fileStoreOf } from "../../files/index.ts";
import type { CommandBody, StateMachine } from "../../state-machine/index.ts";
import { SWEPT_FILES_MAX, sweep } from "./file-sweep.ts";

/** The most tasks that one entry advances or deletes. */
export const SLICE_TASKS = 200;
/** A task may outlast its retention by this much, so that an idle group wakes for many tasks at once and not for each. */
const PRUNE_LATE_MS_MAX = 180_000;
const NEVER = Number.POSITIVE_INFINITY;

/** A job that the leader runs when it is due. Its times are those of log entries. */
export interface TimedJob {
  readonly type: CommandBody["type"];
  /** When the job must run, even if the group has to wake for it. */
  dueAt(state: StateMachine, configuration: Configuration): number;
  /** Whether the job may run before it is due, along with entries that are written anyway. */
  mayRun?(state: StateMachine, configuration: Configuration, time: number): boolean;
  /** The command to propose, if the job is still due. The promise never rejects. */
  run(
    state: StateMachine,
    configuration: Configuration,
    time: number,
  ): CommandBody | Promise<CommandBody | undefined>;
}

/** The job pauses while the host's file names a longer retention than the host runs with. The file is read before each deletion. */
function unlessKept(kept: "keeps_tasks" | "keeps_events", job: TimedJob): TimedJob {
  function isPaused({ pending }: Configuration): boolean {
    if (pending?.last[kept] !== true) return false;
    // The edit may be taken back.
    void pending.read();
    return true;
  }
  return {
    type: job.type,
    dueAt: (state, configuration) => (isPaused(configuration) ? NEVER : job.dueAt(state, configuration)),
    mayRun: (state, configuration, time) =>
      !isPaused(configuration) && job.mayRun?.(state, configuration, time) === true,
    run(state, configuration, time) {
      const command = job.run(state, configuration, time);
      return configuration.pending?.read().then((now) => (now[kept] ? undefined : command)) ?? command;
    },
  };
}

export const TIMED_JOBS: readonly TimedJob[] = [
  {
    type: "advance-tasks",
    dueAt: ({ nextAdvance = NEVER }) => nextAdvance,
    run: () => ({ type: "advance-tasks", limit: SLICE_TASKS }),
  },
  unlessKept("keeps_tasks", {
    type: "forget-tasks",
    dueAt: ({ firstEnded = NEVER }, { retention_ms }) =>
      firstEnded + retention_ms + Math.min(Math.ceil(retention_ms / 10), PRUNE_LATE_MS_MAX),
    mayRun: ({ firstEnded = NEVER }, { retention_ms }, time) => firstEnded < time - retention_ms,
    run: (_, { retention_ms }, time) => ({
      type: "forget-tasks",
      ended_before: time - retention_ms,
      limit: SLICE_TASKS,
    }),
  }),
  {
    type: "purge-copies",
    dueAt: ({ erasures: { since = NEVER } }, { log_tail_ms }) => since + log_tail_ms,
    run: (_, { log_tail_ms }, time) => ({ type: "purge-copies", erased_by: time - log_tail_ms }),
  },
  unlessKept("keeps_events", {
    // A new event replaces the oldest one. More must go only after EVENT_RETENTION was lowered.
    type: "forget-events",
    dueAt: () => NEVER,
    mayRun: ({ eventCount }, { event_retention }) => eventCount > (event_retention ?? NEVER),
    run: (_, { event_retention }) => ({ type: "forget-events", retain: event_retention ?? NEVER }),
  }),
  {
    type: "expire-tokens",
    dueAt: ({ tokens: { nextExpiry = NEVER } }) => nextExpiry,
    run: () => ({ type: "expire-tokens" }),
  },
  {
    type: "sweep-files",
    dueAt: ({ files: { nextDue = NEVER } }) => nextDue,
    run: ({ files }, configuration, time) =>
      sweep(fileStoreOf(configuration), files.due(time, SWEPT_FILES_MAX), time),
  },
];

/** When the first job is due; undefined if none ever is. */
export function nextJobAt(state: StateMachine, configuration: Configuration): number | undefined {
  const at = Math.min(...TIMED_JOBS.map((job) => job.dueAt(state, configuration)));
  return at === NEVER ? undefined : at;
}

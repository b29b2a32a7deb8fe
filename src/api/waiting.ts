/** What an open task waits for, as a code and as a sentence. The command line and the dashboard print the sentence. */
import * as z from "zod";
import { type TaskSummary, WAITS, type Wait } from "../state-machine/views.ts";
import { time } from "./fields.ts";
import { validText } from "./valid-text.ts";

export const waiting = z
  .object({
    for: z.enum(WAITS).describe("Later releases may add values."),
    reason: z.string().describe("The same information as a human-readable sentence."),
    parents: z
      .array(z.string())
      .optional()
      .describe("The names in `after` that a blocked task is still waiting for."),
    until: time
      .optional()
      .describe("When the task will next be tried, if it is waiting for a specific time."),
    fault: z
      .object({
        worker_id: z.string(),
        cause: z.enum(["machine", "transient"]),
        excused: z.literal(true).optional(),
      })
      .optional()
      .describe(
        "The last attempt failed but didn't count toward `max_attempts`. See `error` for the failure. `excused` means that the worker reported no cause, but other tasks failed too.",
      ),
    interruptions: z
      .int()
      .optional()
      .describe(
        "How many times a pool shutdown interrupted the proof. Present if that moved the task to the back of the queue.",
      ),
  })
  .meta({ id: "Waiting" });
export type Waiting = z.output<typeof waiting>;

type Task = Pick<TaskSummary, "circuit" | "requires" | "sealed_to" | "worker_id">;

const NAMED_PARENTS_MAX = 5;

const REASONS: { readonly [For in Wait["for"]]: (task: Task, wait: Wait) => string } = {
  parents: (_, { parents = [] }) => {
    const more = parents.length > NAMED_PARENTS_MAX ? ` and ${parents.length - NAMED_PARENTS_MAX} more` : "";
    return `The task waits for the result of ${parents.slice(0, NAMED_PARENTS_MAX).join(", ")}${more}.`;
  },
  "start-time": () => "The task waits for the end of its delay.",
  resume: ({ circuit }) => `The circuit ${circuit} is paused. The task waits until an operator resumes it.`,
  worker: ({ circuit }, { unable }) =>
    `No worker proves ${circuit}.${unable === undefined ? " Either no pool is connected, or the pools have no command for this circuit, or their tokens or settings exclude it." : ` The worker ${unable} says why it cannot: see the list of workers, or \`troika workers\`.`}`,
  "matching-worker": ({ circuit, requires, sealed_to }) => {
    const needs = [
      sealed_to && `the key for ${sealed_to} in its TROIKA_IDENTITY_FILE`,
      requires && `the labels ${JSON.stringify(requires)}`,
    ].filter(Boolean);
    return `No worker of ${circuit} has what the task needs${needs.length === 0 ? "" : `, such as ${needs.join(" and ")}`}.`;
  },
  "paused-worker": () => "The workers that could take the task are paused, because their last tasks failed.",
  "other-worker": () => "The task waits for a worker that has not just failed it.",
  retry: () => "The task waits for its next try.",
  turn: () => "The task waits for its turn at a worker.",
  heartbeat: ({ worker_id }) =>
    `The task came from a backup, and waits to hear whether ${worker_id} still proves it.`,
  files: ({ worker_id }) => `${worker_id} downloads the task's files.`,
  slot: ({ worker_id }) => `${worker_id} has the task, and first finishes another proof.`,
  proof: ({ worker_id }) => `${worker_id} proves the task.`,
  delivery: ({ worker_id }) => `${worker_id} has the result, and delivers it.`,
};

const FAULTS = { machine: "a fault of its machine", transient: "a passing fault" } as const;

function faultSentence({ worker_id, cause, excused }: NonNullable<Wait["fault"]>): string {
  return excused
    ? `${worker_id} failed, which spent no attempt because other tasks fail too. They wait for a repair of the prover or the machine.`
    : `${worker_id} failed through ${FAULTS[cause]}, which spent no attempt.`;
}

function interruptionSentence(count: number): string {
  return `It went to the end of the queue, because ${count} pools were stopped while they proved it. Check whether its proof gets machines evicted, or takes longer than they stay.`;
}

export function renderWaiting(task: Task, wait: Wait): Waiting {
  const { until, fault, interruptions, note } = wait;
  const sentences = [
    fault && faultSentence(fault),
    REASONS[wait.for](task, wait),
    interruptions && interruptionSentence(interruptions),
    note && `It reports: ${validText(note)}`,
  ];
  return {
    for: wait.for,
    reason: sentences.filter(Boolean).join(" "),
    ...(wait.parents && { parents: [...wait.parents] }),
    ...(until !== undefined && { until: new Date(until).toISOString() }),
    ...(fault && { fault }),
    ...(interruptions && { interruptions }),
  };
}

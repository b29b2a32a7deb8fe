/** Schemas for the history of the cluster's work: columns by time, as plots take them. */
import { z } from "zod";
import type * as shown from "../state-machine/views.ts";
import { consistencyParameter, instant, type SchemasOf } from "./fields.ts";

const column = z.array(z.int());

const durations = z
  .array(column)
  .describe(
    "Numbers of tasks by duration: one column for each of `bounds_ms`, then one for longer times. A task counts in the first column whose bound is not exceeded. A column without tasks is empty.",
  );

/** Every column is as long as `times`, or empty. */
const circuitHistory = z
  .object({
    circuit: z.string().optional().describe("Absent: all circuits that have no columns of their own."),
    submitted: column.describe("Tasks submitted in each step."),
    completed: column.describe("Tasks completed."),
    failed: column.describe("Tasks that failed and are not tried again."),
    lost: column.describe("Attempts that ended because their worker was lost."),
    waiting: durations.describe("How long tasks waited for their first lease, by the time of the lease."),
    proving: durations.describe(
      "How long accepted proofs took, as their workers report it, by the time of the proof.",
    ),
  } satisfies SchemasOf<shown.CircuitHistory>)
  .meta({ id: "CircuitHistory" });
export type CircuitHistory = z.output<typeof circuitHistory>;

export const historySteps = ["minute", "hour"] as const;

export const history = z
  .object({
    step: z.enum(historySteps),
    times: column.describe("Begin of each step, in seconds since 1970. There are no gaps."),
    bounds_ms: column.describe("Upper bounds of the durations, in ms. They can differ between responses."),
    circuits: z.array(circuitHistory).describe("The circuits with the most submitted tasks first."),
    request_id: z.string(),
  } satisfies SchemasOf<shown.HistoryView>)
  .meta({ id: "History" });
export type History = z.output<typeof history>;

export const historyParameters = z.object({
  consistency: consistencyParameter,
  step: z
    .enum(historySteps, { error: `must be one of ${historySteps.join(", ")}` })
    .default("minute")
    .describe("The last 24 hours are kept by `minute`, the last 30 days by `hour`."),
  from: instant
    .optional()
    .describe("Begin with the step that includes this time. By default, with the oldest."),
});

/** Schemas for the cluster's activity history. Each time series is an array, ready for plotting. */
import * as z from "zod";
import type * as shown from "../state-machine/views.ts";
import { consistencyParameter, instant, type SchemasOf } from "./fields.ts";

const column = z.array(z.int());

const durations = z
  .array(column)
  .describe(
    "Task counts by duration, with one column for each value in `bounds_ms` and a final column for longer times. A task is counted in the first column whose bound it doesn't exceed. A column with no tasks is empty.",
  );

/** One circuit's time series. Each is either empty or has one value per entry in `times`. */
const circuitHistory = z
  .object({
    circuit: z
      .string()
      .optional()
      .describe("Absent for the entry that combines all circuits not listed separately."),
    submitted: column.describe("Tasks submitted in each step."),
    completed: column.describe("Tasks completed."),
    failed: column.describe("Tasks that failed and won't be retried."),
    lost: column.describe("Attempts that ended because their worker was lost."),
    waiting: durations.describe(
      "How long tasks waited for their first lease, counted in the step in which it was granted.",
    ),
    proving: durations.describe(
      "How long accepted proofs took according to their workers, counted in the step in which they arrived.",
    ),
  } satisfies SchemasOf<shown.CircuitHistory>)
  .meta({ id: "CircuitHistory" });
export type CircuitHistory = z.output<typeof circuitHistory>;

export const historySteps = ["minute", "hour"] as const;

export const history = z
  .object({
    step: z.enum(historySteps),
    times: column.describe("Start of each step, as a Unix timestamp in seconds. There are no gaps."),
    bounds_ms: column.describe(
      "Upper bounds of the duration buckets, in milliseconds. They can differ between responses.",
    ),
    circuits: z.array(circuitHistory).describe("Sorted by the number of submitted tasks, highest first."),
    request_id: z.string(),
  } satisfies SchemasOf<shown.HistoryView>)
  .meta({ id: "History" });
export type History = z.output<typeof history>;

export const historyParameters = z.object({
  consistency: consistencyParameter,
  step: z
    .enum(historySteps, { error: `must be one of ${historySteps.join(", ")}` })
    .default("minute")
    .describe("`minute` covers the last 24 hours, and `hour` the last 30 days."),
  from: instant
    .optional()
    .describe("Start at the step that includes this time. The default is the oldest step."),
});

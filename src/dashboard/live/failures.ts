/** Reads the tasks that have failed recently, for the overview. */
import type { TaskView } from "../../api/tasks.ts";
import { sum } from "../model/history.ts";
import { overview } from "./overview.ts";
import { client } from "./session.ts";

export const RECENT_MS = 86_400_000;
export const FAILED_MAX = 200;

export interface Failures {
  readonly tasks: readonly TaskView[];
  /** Whether `tasks` includes every recent failure. */
  readonly whole: boolean;
}

export async function readFailures(signal: AbortSignal): Promise<Failures> {
  const { tasks, history } = client.peek();
  const from = new Date(Date.now() - RECENT_MS).toISOString();
  const options = { consistency: "stale", signal } as const;
  // Don't filter by creation time, because a task may fail days after it was submitted.
  const filter = { status: "failed", limit: FAILED_MAX, ...options } as const;
  const found = (failed: readonly TaskView[], whole: boolean): Failures => ({
    tasks: failed.filter(({ completed_at = from }) => completed_at >= from),
    whole,
  });
  const { items, next_cursor: cursor } = await tasks.list(filter);
  const counts = overview.peek()?.tasks;
  if (cursor === undefined || items.length === counts?.failed) return found(items, true);
  // A token that can't see the counts can't read the history either.
  if (items.length < FAILED_MAX || counts === undefined) return found(items, false);
  // One circuit's failures can fill the page, so look for those of the other circuits separately.
  const { circuits } = await history({ step: "hour", from, ...options });
  const others = circuits.flatMap(({ circuit, failed }) =>
    circuit === undefined || sum(failed) === 0 || items.some((task) => task.circuit === circuit)
      ? []
      : circuit,
  );
  const pages = await Promise.all(others.map((circuit) => tasks.list({ ...filter, circuit, cursor })));
  return found([...items, ...pages.flatMap((page) => page.items)], false);
}

/** Retries, cancels or deletes many tasks. */
import { signal } from "@preact/signals";
import type { BulkDone, TaskView } from "../../../api/tasks.ts";
import { ClientError } from "../../../client/index.ts";
import { allows, type TaskAction } from "../../../state-machine/task-status.ts";
import { act, notify } from "../../live/actions.ts";
import { refresh } from "../../live/overview.ts";
import { client, noteError } from "../../live/session.ts";
import { count, plural } from "../../model/format.ts";
import { actions } from "../../model/tasks/actions.ts";
import { bulkFilter, type Filter } from "../../model/tasks/filter.ts";
import { confirm } from "../dialog.tsx";

/** A change that takes several requests. */
export interface Progress {
  readonly action: TaskAction;
  readonly changed: number;
  readonly total: number;
  readonly stop: () => void;
}

export const progress = signal<Progress | undefined>(undefined);

function ask(action: TaskAction, tasks: number, before = ""): Promise<boolean> {
  return confirm({
    title: `${actions[action].verb} ${plural(tasks, "task")}?`,
    text: `${before}${actions[action].effect}`,
    yes: `${actions[action].verb} ${plural(tasks, "task")}`,
    dangerous: actions[action].dangerous,
  });
}

const PARALLEL = 8;

/** Changes those of the tasks that allow it. */
export async function changeSelected(action: TaskAction, selected: readonly TaskView[]): Promise<void> {
  const queue = selected.filter(({ status }) => allows(status, action)).map(({ task_id }) => task_id);
  const total = queue.length;
  if (actions[action].dangerous && !(await ask(action, total))) return;
  let changed = 0;
  let problem: unknown;
  const work = async (): Promise<void> => {
    for (let id = queue.shift(); id !== undefined; id = queue.shift())
      await client
        .peek()
        .tasks[action](id)
        .then(
          () => changed++,
          (error: unknown) => {
            problem ??= error;
          },
        );
  };
  await Promise.all(Array.from({ length: PARALLEL }, work));
  void refresh();
  if (problem === undefined) notify(result(action, changed));
  else {
    const error = noteError(problem);
    notify(
      `${count(changed)} of ${plural(total, "task")} were ${actions[action].done}. ${error.message}`,
      error,
    );
  }
}

/**
 * Asks with the number of matching tasks, and changes exactly as many. If the number has changed since, nothing happens, and it
 * asks again.
 */
export async function changeAll(action: TaskAction, filter: Filter): Promise<void> {
  let before = "";
  let changed = 0;
  for (;;) {
    const request = { action, filter: bulkFilter(filter) };
    const found = await act(actions[action].verb, () =>
      client.peek().tasks.bulk({ ...request, dry_run: true }),
    );
    if (found === undefined) return;
    if (found.matched === 0) {
      notify(changed === 0 ? `No task that matches can be ${actions[action].done}` : result(action, changed));
      return;
    }
    if (!(await ask(action, found.matched, before))) return;
    const ended = await act(actions[action].verb, () => changeExactly(action, filter, found.matched));
    if (ended === undefined) return;
    changed += ended.changed;
    if (!ended.differs) {
      notify(result(action, changed));
      return;
    }
    before = `The number of matching tasks has changed${changed === 0 ? ", so no task was changed" : ` after ${plural(changed, "task")}`}. `;
  }
}

function result(action: TaskAction, changed: number): string {
  return `${plural(changed, "task")} ${changed === 1 ? "was" : "were"} ${actions[action].done}`;
}

/** One request changes at most 10,000 tasks, so it is repeated while any remain. */
async function changeExactly(
  action: TaskAction,
  filter: Filter,
  total: number,
): Promise<{ readonly changed: number; readonly differs: boolean }> {
  let changed = 0;
  let stopped = false;
  const stop = (): void => {
    stopped = true;
  };
  try {
    for (let expected_count = total; expected_count > 0 && !stopped; ) {
      progress.value = { action, changed, total, stop };
      const answer: BulkDone = await client
        .peek()
        // Not repeated by itself: if only the answer was lost, the number would differ.
        .tasks.bulk({ action, filter: bulkFilter(filter), expected_count }, { retry_for_ms: 0 });
      changed += answer.changed;
      expected_count = answer.remaining;
    }
    return { changed, differs: false };
  } catch (error) {
    if (error instanceof ClientError && error.code === "count-mismatch") return { changed, differs: true };
    throw error;
  } finally {
    progress.value = undefined;
  }
}

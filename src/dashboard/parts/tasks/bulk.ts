/** Retries, cancels or deletes many tasks. */
import { signal } from "@preact/signals";
import type { TaskView } from "../../../api/tasks.ts";
import { allows, type TaskAction } from "../../../state-machine/task-status.ts";
import { act, notify } from "../../live/actions.ts";
import { refresh } from "../../live/overview.ts";
import { bulkClient, client, noteError } from "../../live/session.ts";
import { count, plural } from "../../model/format.ts";
import { actions } from "../../model/tasks/actions.ts";
import { changeExactly, countMatches } from "../../model/tasks/bulk.ts";
import { bulkFilter, type Filter } from "../../model/tasks/filter.ts";
import { confirm } from "../dialog.tsx";

/** The progress of a bulk action that spans several requests. */
export interface Progress {
  readonly action: TaskAction;
  readonly changed: number;
  readonly total: number;
  readonly stop: () => void;
}

export const progress = signal<Progress | undefined>(undefined);

function confirmAction(action: TaskAction, tasks: number, before = ""): Promise<boolean> {
  return confirm({
    title: `${actions[action].verb} ${plural(tasks, "task")}?`,
    text: `${before}${actions[action].effect}`,
    yes: `${actions[action].verb} ${plural(tasks, "task")}`,
    dangerous: actions[action].dangerous,
  });
}

const PARALLEL = 8;

/** Applies an action to the selected tasks, skipping any whose status doesn't allow it. */
export async function changeSelected(action: TaskAction, selected: readonly TaskView[]): Promise<void> {
  const queue = selected.filter(({ status }) => allows(status, action)).map(({ task_id }) => task_id);
  const total = queue.length;
  if (actions[action].dangerous && !(await confirmAction(action, total))) return;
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
 * Applies an action to all tasks that match a filter, after the user confirms how many there are. If that
 * number changes in the meantime, we stop and ask again.
 */
export async function changeAll(action: TaskAction, filter: Filter): Promise<void> {
  let before = "";
  let changed = 0;
  const selection = { action, filter: bulkFilter(filter) };
  for (;;) {
    const warnings: string[] = [];
    const total = await act(actions[action].verb, () =>
      countMatches(async (request) => {
        const part = await bulkClient.peek().tasks.bulk(request);
        warnings.push(...(part.warnings ?? []));
        return part;
      }, selection),
    );
    if (total === undefined) return;
    if (total === 0) {
      const outcome =
        changed === 0 ? `None of the matching tasks can be ${actions[action].done}` : result(action, changed);
      notify([outcome, ...warnings].join(". "));
      return;
    }
    if (!(await confirmAction(action, total, before + [...warnings, ""].join(". ")))) return;
    const stopping = new AbortController();
    const onChanged = (done: number): void => {
      progress.value = { action, changed: done, total, stop: () => stopping.abort() };
    };
    onChanged(0);
    const ended = await act(actions[action].verb, () =>
      changeExactly(bulkClient.peek().tasks.bulk, selection, total, { signal: stopping.signal, onChanged }),
    );
    progress.value = undefined;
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

/** Retries, cancels or deletes tasks, after saying what that will do. */

import { signal } from "@preact/signals";
import type { BulkDone, TaskView } from "../../../api/tasks.ts";
import { hasCode } from "../../../client/errors.ts";
import { type Client, ClientError } from "../../../client/index.ts";
import { allows, type TaskAction } from "../../../state-machine/task-status.ts";
import { act, notify, warn } from "../../live/actions.ts";
import { client } from "../../live/session.ts";
import { plural, sentences } from "../../model/format.ts";
import { actions } from "../../model/tasks/actions.ts";
import { changeExactly, countMatches } from "../../model/tasks/bulk.ts";
import { bulkFilter, type Filter } from "../../model/tasks/filter.ts";
import { type Route, route } from "../../routes.ts";
import { confirm } from "../dialog.tsx";

/** The progress of a bulk action that spans several requests. */
export interface Progress {
  readonly action: TaskAction;
  readonly changed: number;
  readonly total: number;
  readonly stop: () => void;
}

export const progress = signal<Progress | undefined>(undefined);

function confirmAction(action: TaskAction, tasks: number, notes: readonly string[]): Promise<boolean> {
  const { verb, effect, dangerous } = actions[action];
  const question = `${verb} ${plural(tasks, "task")}`;
  return confirm({ title: `${question}?`, text: sentences([effect, ...notes]), yes: question, dangerous });
}

/** Reports an action's outcome. It is a success only if it changed something and skipped nothing. */
function report(outcome: string, isSuccess: boolean, warnings: readonly string[]): void {
  const text = warnings.length === 0 ? outcome : sentences([outcome, ...warnings]);
  if (isSuccess) notify(text);
  else warn(text);
}

function result(action: TaskAction, changed: number): string {
  return `${changed === 0 ? "No task was" : plural(changed, "task was", "tasks were")} ${actions[action].done}`;
}

/** Checks whether the user has left the screen while we were preparing a dialog for it, and if so, tells them. */
function hasLeft(screen: Route): boolean {
  if (route.peek() !== screen) warn("No task was changed, because you left the screen.");
  return route.peek() !== screen;
}

/** Rethrows the error of a change. Unless Troika itself responded, the change may have been carried out. */
function explainLoss(error: unknown): never {
  if (!hasCode(error, "unreachable", "unexpected-answer")) throw error;
  const message = "the response was lost, so the action may have run. Check the tasks before you try again";
  throw new ClientError({ code: error.code, status: error.status, message, retryable: false });
}

type Shown = Pick<TaskView, "task_id" | "status">;

/**
 * Applies an action to the tasks that still have the status that was shown. Unless it is harmless and has no
 * further effects, the user confirms it first.
 *
 * @param ask Shows the confirmation, given the number of tasks and the further effects.
 * @returns The response, or undefined if the action wasn't carried out.
 */
export async function changeShown(
  action: TaskAction,
  shown: readonly Shown[],
  ask: (tasks: number, notes: readonly string[]) => Promise<boolean>,
): Promise<BulkDone | undefined> {
  const { verb, done, dangerous } = actions[action];
  const request = { action, filter: { tasks: shown.map(({ task_id, status }) => ({ task_id, status })) } };
  const screen = route.peek();
  const plan = await act(verb, () => client.peek().tasks.bulk({ ...request, dry_run: true }));
  if (plan === undefined || hasLeft(screen)) return undefined;
  const { matched, warnings = [] } = plan;
  if (matched === 0) report(`Nothing can be ${done}`, false, warnings);
  if (matched === 0 || ((dangerous || warnings.length > 0) && !(await ask(matched, warnings))))
    return undefined;
  // Disable retries. If a response were lost, a retry would report the changed tasks as skipped.
  return act(verb, () => client.peek().tasks.bulk(request, { retry_for_ms: 0 }).catch(explainLoss));
}

/** Shows the outcome of {@link changeShown}. `success` replaces the usual text if nothing was skipped. */
export function reportShown(
  { action, changed, skipped, remaining, warnings = [] }: BulkDone,
  success?: string,
): void {
  const isSuccess = skipped + remaining === 0;
  const rest = remaining === 0 ? [] : [`the time ran out before the last ${plural(remaining, "task")}`];
  report((isSuccess && success) || result(action, changed), isSuccess, [...warnings, ...rest]);
}

/** Applies an action to the selected tasks whose status allows it, and returns whether it was carried out. */
export async function changeSelected(action: TaskAction, selected: readonly Shown[]): Promise<boolean> {
  const possible = selected.filter(({ status }) => allows(status, action));
  const left = selected.length - possible.length;
  const unaffected =
    left === 0
      ? []
      : [
          `${plural(left, "selected task")} can't be ${actions[action].done} in ${left === 1 ? "its" : "their"} status`,
        ];
  const done = await changeShown(action, possible, (tasks, notes) =>
    confirmAction(action, tasks, [...unaffected, ...notes]),
  );
  if (done === undefined) return false;
  reportShown({ ...done, skipped: done.skipped + left, warnings: [...unaffected, ...(done.warnings ?? [])] });
  return true;
}

/**
 * Applies an action to all tasks that match a filter, after the user confirms how many there are. If that
 * number changes in the meantime, we stop and ask again.
 *
 * @returns Whether the action was carried out.
 */
export async function changeAll(action: TaskAction, filter: Filter): Promise<boolean> {
  const { verb, done } = actions[action];
  const selection = { action, filter: bulkFilter(filter) };
  const screen = route.peek();
  let before: readonly string[] = [];
  let [changed, skipped] = [0, 0];
  const [effects, reasons]: [string[], string[]] = [[], []];
  const bulk: Client["tasks"]["bulk"] = async (request, options) => {
    const sent = client.peek().tasks.bulk(request, options);
    const part = await (request.dry_run ? sent : sent.catch(explainLoss));
    if (part.dry_run) effects.push(...(part.warnings ?? []));
    else if (part.skipped > 0) {
      skipped += part.skipped;
      reasons.push(...(part.warnings ?? []));
    }
    return part;
  };
  for (;;) {
    effects.length = 0;
    const counted = await act(verb, () => countMatches(bulk, selection));
    if (counted === undefined) return changed > 0;
    const { matched, changeable: total } = counted;
    if (total === 0 && changed === 0) {
      report(`None of the matching tasks can be ${done}`, false, effects);
      return false;
    }
    if (total === 0 || (changed > 0 && route.peek() !== screen)) break;
    if (hasLeft(screen)) return false;
    if (!(await confirmAction(action, total, [...before, ...effects]))) return changed > 0;
    const stopping = new AbortController();
    const onChanged = (count: number): void => {
      progress.value = { action, changed: count, total, stop: () => stopping.abort() };
    };
    onChanged(0);
    const ended = await act(verb, () =>
      changeExactly(bulk, selection, matched, { signal: stopping.signal, onChanged }),
    );
    progress.value = undefined;
    if (ended === undefined) return true;
    changed += ended.changed;
    if (!ended.differs) break;
    before = [
      `The number of matching tasks has changed${changed === 0 ? ", so no task was changed" : ` after ${plural(changed, "task")}`}`,
    ];
  }
  report(result(action, changed), changed > 0 && skipped === 0, reasons);
  return true;
}

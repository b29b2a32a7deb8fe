/** Retries, cancels or deletes tasks, after saying what that will do. */

import { signal } from "@preact/signals";
import type { BulkDone, TaskView } from "../../../api/tasks.ts";
import { hasCode } from "../../../client/errors.ts";
import { ClientError } from "../../../client/index.ts";
import { allows, type TaskAction } from "../../../state-machine/task-status.ts";
import { act, notify, warn } from "../../live/actions.ts";
import { client } from "../../live/session.ts";
import { plural, sentences } from "../../model/format.ts";
import { actions } from "../../model/tasks/actions.ts";
import { planAction, responsesTo } from "../../model/tasks/bulk.ts";
import type { Filter } from "../../model/tasks/filter.ts";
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

/** Sends an action for tasks in the status that was shown. A single task is canceled in any open status. */
async function sendShown(action: TaskAction, shown: readonly Shown[], dryRun: boolean): Promise<BulkDone> {
  const { tasks } = client.peek();
  const filter = { tasks: shown.map(({ task_id, status }) => ({ task_id, status })) };
  // Disable retries. If a response were lost, a retry would report the changed tasks as skipped.
  const done = await (dryRun
    ? tasks.bulk({ action, filter, dry_run: true })
    : tasks.bulk({ action, filter }, { retry_for_ms: 0 }).catch(explainLoss));
  const [only, ...others] = shown;
  if (action !== "cancel" || done.skipped === 0 || only === undefined || others.length > 0) return done;
  const now = await tasks.get(only.task_id);
  return now.status !== only.status && allows(now.status, action) ? sendShown(action, [now], dryRun) : done;
}

/**
 * Applies an action to the tasks that a screen shows. Unless it is harmless and has no further effects, the user
 * confirms it first.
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
  const screen = route.peek();
  const plan = await act(verb, () => sendShown(action, shown, true));
  if (plan === undefined || hasLeft(screen)) return undefined;
  const { matched, warnings = [] } = plan;
  if (matched === 0) report(`Nothing can be ${done}`, false, warnings);
  if (matched === 0 || ((dangerous || warnings.length > 0) && !(await ask(matched, warnings))))
    return undefined;
  return act(verb, () => sendShown(action, shown, false));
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

/** Says how many tasks were skipped. The cluster's reasons count only the tasks of one request. */
function skipsOf(action: TaskAction, skipped: number, parts: readonly BulkDone[]): readonly string[] {
  if (skipped <= 0) return [];
  const tasks = plural(skipped, "task was", "tasks were");
  const reason = `${skipped === 1 ? "it" : "they"} had changed or can't be ${actions[action].done}`;
  return parts.find((part) => part.skipped === skipped)?.warnings ?? [`${tasks} skipped, because ${reason}`];
}

/**
 * Applies an action to the tasks that match a filter now, after the user confirms how many there are.
 *
 * @returns Whether the action was carried out.
 */
export async function changeAll(action: TaskAction, filter: Filter): Promise<boolean> {
  const { verb, done } = actions[action];
  const { tasks } = client.peek();
  const screen = route.peek();
  const plan = await act(verb, () => planAction(tasks, action, filter));
  if (plan === undefined || hasLeft(screen)) return false;
  const { batches, matched, changeable: total, notes } = plan;
  if (total === 0) report(`None of the matching tasks can be ${done}`, false, notes);
  if (total === 0 || !(await confirmAction(action, total, notes))) return false;
  const stopping = new AbortController();
  const parts: BulkDone[] = [];
  let changed = 0;
  async function run(): Promise<boolean> {
    progress.value = { action, changed, total, stop: () => stopping.abort() };
    for (const batch of batches)
      for await (const part of responsesTo(tasks, { action, filter: batch })) {
        parts.push(part);
        changed += part.changed;
        if (stopping.signal.aborted) return false;
        progress.value = { ...progress.value, changed };
      }
    return true;
  }
  const isComplete = await act(verb, () => run().catch(explainLoss));
  progress.value = undefined;
  if (isComplete)
    report(result(action, changed), changed >= matched, skipsOf(action, matched - changed, parts));
  else if (parts.length > 0) warn(`${result(action, changed)} before the action stopped.`);
  return true;
}

/**
 * Explains a bulk action in the response's warnings: which tasks it skips and why, and which other tasks it
 * affects. We find these by reading, because the command reports only counts. That is best effort, so the
 * warnings say what couldn't be checked.
 */
import { plural } from "../../api/quantities.ts";
import { yieldToEventLoop } from "../../protocol/event-loop.ts";
import type { TaskAction } from "../../state-machine/task-status.ts";
import type { Effects, SkipReason } from "../../state-machine/views.ts";
import type { RequestContext } from "../route.ts";
import { searchLimit } from "../util/search-limit.ts";

const TASKS_PER_READ = 500;
const READ_MS = 2_000;

/** How many tasks an action skips for each reason. */
export type Skips = Map<SkipReason | "unknown", number>;

export function addSkips(skips: Skips, reason: SkipReason | "unknown", count = 1): void {
  if (count > 0) skips.set(reason, (skips.get(reason) ?? 0) + count);
}

const REASONS: Readonly<Record<SkipReason | "unknown", readonly [one: string, several: string]>> = {
  missing: ["it no longer exists", "they no longer exist"],
  "not-owner": ["it belongs to another token", "they belong to other tokens"],
  "status-changed": ["its status has changed", "their statuses have changed"],
  "open-children": ["an unfinished task depends on it", "unfinished tasks depend on them"],
  "circuit-retired": ["its circuit is retired", "their circuits are retired"],
  resubmitted: ["the same input was submitted again", "the same inputs were submitted again"],
  "ancestor-deleted": [
    "an earlier step of its pipeline was deleted",
    "earlier steps of their pipelines were deleted",
  ],
  "ancestor-final": [
    "an earlier step of its pipeline can't be retried",
    "earlier steps of their pipelines can't be retried",
  ],
  unknown: [
    "of a reason that the cluster couldn't determine",
    "of reasons that the cluster couldn't determine",
  ],
};

export function warnOfSkips(context: RequestContext, skips: Skips, dryRun: boolean): void {
  for (const [reason, count] of skips) {
    const tasks = dryRun ? `${plural(count, "task")} will be` : plural(count, "task was", "tasks were");
    context.warnings.add(`${tasks} skipped, because ${REASONS[reason][count === 1 ? 0 : 1]}`);
  }
}

/** Reads the effects of an action on as many of the tasks as the time allows. */
async function readEffects(context: RequestContext, action: TaskAction, taskIds: readonly string[]) {
  const parts: Effects[] = [];
  let examined = 0;
  for (const isOver = searchLimit(READ_MS); examined < taskIds.length && (examined === 0 || !isOver());) {
    if (examined > 0) await yieldToEventLoop();
    const slice = taskIds.slice(examined, examined + TASKS_PER_READ);
    const read = await context.cluster.read({ type: "effects", action, task_ids: slice }, "leader");
    const part = read.ok ? read.value.result : undefined;
    if (part === undefined) break;
    parts.push(part);
    examined += part.examined;
  }
  return { parts, isComplete: examined === taskIds.length && !parts.some(({ truncated }) => truncated) };
}

/** Warns of what an action would do besides changing these tasks. Returns the ones that it would skip. */
export async function warnOfEffects(
  context: RequestContext,
  action: TaskAction,
  taskIds: readonly string[],
): Promise<Effects["skipped"]> {
  const { parts, isComplete } = await readEffects(context, action, taskIds);
  const chosen = new Set(taskIds);
  const others = (field: "ancestors" | "descendants"): ReadonlySet<string> =>
    new Set(parts.flatMap((part) => part[field]).filter((taskId) => !chosen.has(taskId)));
  const ancestors = others("ancestors");
  const warn = (count: number, what: string, effect: string): void => {
    if (count > 0) context.warnings.add(`${isComplete ? "" : "at least "}${plural(count, what)} ${effect}`);
  };
  warn(
    new Set(parts.flatMap(({ delayed }) => delayed)).size,
    "scheduled task",
    "will start without waiting for the rest of the delay",
  );
  const deadlines = new Map(parts.flatMap((part) => part.deadlines));
  const passed = [...deadlines.values()].filter((deadline) => deadline <= Date.now()).length;
  warn(
    passed,
    "task",
    `will lose ${passed === 1 ? "its deadline, which has" : "their deadlines, which have"} passed`,
  );
  const invalid = new Set(parts.flatMap((part) => part.invalid)).size;
  warn(
    invalid,
    "task",
    `failed because of ${invalid === 1 ? "its" : "their"} input, which a retry doesn't change`,
  );
  warn(ancestors.size, "earlier pipeline step", "will be retried too");
  warn(
    [...others("descendants")].filter((taskId) => !ancestors.has(taskId)).length,
    "later pipeline step",
    action === "retry"
      ? "will be reopened, unless another failure prevents that"
      : "can never be retried afterward",
  );
  if (!isComplete) context.warnings.add("the cluster couldn't check all effects on delays and pipelines");
  return parts.flatMap(({ skipped }) => skipped);
}

/**
 * Finds out why the state machine has skipped `count` of these tasks. The changed ones now have another status,
 * or look missing after a deletion, so we count only the lasting obstacles, and attribute the rest to concurrent
 * changes.
 *
 * @returns How many of them weren't skipped after all. A retry also reopens a task's relatives, so the state
 *   machine may find nothing left to do for a task that the same request has already put back in the queue.
 */
export async function explainSkips(
  context: RequestContext,
  action: TaskAction,
  { task_ids, count }: { readonly task_ids: readonly string[]; readonly count: number },
  skips: Skips,
): Promise<number> {
  const { parts, isComplete } = await readEffects(context, action, task_ids);
  const obstacles = parts
    .flatMap(({ skipped }) => skipped)
    .filter(([, reason]) => reason !== "status-changed" && (reason !== "missing" || action !== "delete"))
    .slice(0, count);
  for (const [, reason] of obstacles) addSkips(skips, reason);
  const rest = count - obstacles.length;
  if (action === "retry" && isComplete) return rest;
  addSkips(skips, isComplete ? "status-changed" : "unknown", rest);
  return 0;
}

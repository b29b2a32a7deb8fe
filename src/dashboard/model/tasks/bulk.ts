/**
 * Plans and carries out an action on the tasks that match a filter, while the queue keeps moving. Requests are
 * paginated, so this works for a history of any size.
 */
import { BATCH_ITEMS_MAX, FIRST_CURSOR } from "../../../api/constants.ts";
import type { BulkDone, BulkRequest } from "../../../api/tasks.ts";
import type { Client } from "../../../client/index.ts";
import { allows, TASK_STATUSES, type TaskAction } from "../../../state-machine/task-status.ts";
import { bulkFilter, type Filter, listFilter } from "./filter.ts";

type Tasks = Client["tasks"];
type Selection = BulkRequest["filter"];

export interface Plan {
  /** The filters that select the tasks, one for each batch. */
  readonly batches: readonly Selection[];
  /** How many tasks the action applies to, including those that it will skip. */
  readonly matched: number;
  readonly changeable: number;
  /** The action's further effects, and its reasons for skipping tasks. */
  readonly notes: readonly string[];
}

/** Sends a request until it has reached all the tasks that its filter selects. */
export async function* responsesTo(tasks: Tasks, request: BulkRequest): AsyncGenerator<BulkDone> {
  const isListed = request.filter.tasks !== undefined;
  // Don't retry a change. If its response were lost, a retry would report the changed tasks as skipped.
  const options = request.dry_run ? {} : { retry_for_ms: 0 };
  for (let cursor: string | undefined = FIRST_CURSOR; cursor !== undefined;) {
    const part: BulkDone = await tasks.bulk(isListed ? request : { ...request, cursor }, options);
    yield part;
    if (!isListed) cursor = part.next_cursor;
    else if (part.remaining === 0) return;
  }
}

/**
 * Selects the tasks that match now. A cancellation keeps the filter, up to the newest match, because open tasks
 * keep changing their status. The other actions list their tasks, because a filter would also select those that
 * finish later, and delete their proofs.
 */
export async function planAction(tasks: Tasks, action: TaskAction, filter: Filter): Promise<Plan> {
  const statuses = TASK_STATUSES.filter(
    (status) => allows(status, action) && (filter.status?.split(",").includes(status) ?? true),
  );
  const search = {
    ...listFilter(filter),
    status: statuses.join(),
    limit: action === "cancel" ? 1 : BATCH_ITEMS_MAX,
  };
  const listed: NonNullable<Selection["tasks"]> = [];
  let bounded = bulkFilter(filter);
  for await (const { task_id, status, created_at } of statuses.length === 0 ? [] : tasks.listAll(search)) {
    listed.push({ task_id, status });
    if (action !== "cancel") continue;
    // Use the task's time, because this browser's clock may be wrong.
    bounded = { ...bounded, created_before: new Date(Date.parse(created_at) + 1).toISOString() };
    break;
  }
  let [counted, skipped] = [0, 0];
  const notes: string[] = [];
  for await (const part of responsesTo(tasks, { action, filter: bounded, dry_run: true })) {
    counted += part.matched + part.skipped;
    skipped += part.matched + part.skipped - part.remaining;
    notes.push(...(part.warnings ?? []));
  }
  const matched = action === "cancel" && listed.length > 0 ? counted : listed.length;
  // Retry the oldest tasks first, because retrying a later step also reopens the earlier ones.
  if (action === "retry") listed.reverse();
  const batches = Array.from({ length: Math.ceil(listed.length / BATCH_ITEMS_MAX) }, (_, nth) =>
    action === "cancel"
      ? bounded
      : { tasks: listed.slice(nth * BATCH_ITEMS_MAX, (nth + 1) * BATCH_ITEMS_MAX) },
  );
  return { batches, matched, changeable: Math.max(0, matched - skipped), notes };
}

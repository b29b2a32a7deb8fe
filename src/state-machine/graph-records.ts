/**
 * Record types for pipelines, in which tasks wait for other tasks. A child lists its parents in `after`, and
 * these records provide the reverse mapping.
 */

export const PARENTS_MAX = 256;
/**
 * The maximum number of children per task, which limits how many records are removed when a parent is
 * deleted.
 */
export const CHILDREN_MAX = 100_000;
/** The maximum number of tasks in a pipeline view. */
export const PIPELINE_TASKS_MAX = 2_000;
/** The capability that a worker needs for a task with parents. */
export const PARENTS_CAPABILITY = "after";

/** Parent task IDs, keyed by the file name under which the child receives each result. */
export type Parents = Readonly<Record<string, string>>;

/** A placeholder in a lease's files for the result of a parent task. */
export interface ParentResult {
  readonly parent: string;
}

/**
 * One page of a parent's children. Only the first page includes the counts; later pages contain just `ids`.
 */
export interface ChildrenRecord {
  readonly v: 1;
  /** The children's IDs, in submission order. Deleted children aren't removed from this list. */
  readonly ids: readonly string[];
  readonly total?: number;
  /** The number of unfinished children. The parent can't be deleted while it has any. */
  readonly open?: number;
  /**
   * Set if the parent has been kept past its retention period, and is no longer in the queue of finished
   * tasks.
   */
  readonly overdue?: true;
}

/**
 * A change that still has to be propagated through a pipeline. `advance-tasks` processes these steps in
 * slices.
 */
export interface GraphStep {
  /**
   * What to propagate:
   *
   * - `ended`: notify the task's children that it has finished.
   * - `retried`: retry its ancestors too.
   * - `reopened`: re-evaluate its failed children.
   * - `raised`: raise its open parents to its priority.
   */
  readonly type: "ended" | "retried" | "reopened" | "raised";
  readonly task_id: string;
  readonly at: number;
}

/** The head and tail positions of the step queue. */
export interface GraphProgress {
  readonly oldest: number;
  readonly next: number;
  /** How many parents or children the step at the head of the queue has already processed. */
  readonly reached: number;
}

/** Returns the unique IDs of a task's parents. */
export function parentIdsOf({ after }: { readonly after?: Parents }): readonly string[] {
  return after === undefined ? [] : [...new Set(Object.values(after))];
}

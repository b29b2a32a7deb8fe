/** Records of tasks that wait for others. A child names its parents in `after`; these records lead the other way. */

export const PARENTS_MAX = 256;
/** Bounds the records that go when a parent is deleted. */
export const CHILDREN_MAX = 100_000;
/** The most tasks that the view of a pipeline has. */
export const PIPELINE_TASKS_MAX = 2_000;
/** The capability that a worker needs for a task with parents. */
export const PARENTS_CAPABILITY = "after";

/** Task ids by the name of the file that has their result. */
export type Parents = Readonly<Record<string, string>>;

/** A file of a lease that stands for the result of a parent. */
export interface ParentResult {
  readonly parent: string;
}

/** The first children of a parent, and its counts. Further children are in pages that have only `ids`. */
export interface ChildrenRecord {
  readonly v: 1;
  /** The ids of the children in order of arrival. A deleted child stays listed. */
  readonly ids: readonly string[];
  readonly total?: number;
  /** The number of children that have not ended. They keep the parent from being deleted. */
  readonly open?: number;
  /** The parent has outlasted its retention, and has left the queue of ended tasks. */
  readonly overdue?: true;
}

/** Work that `advance-tasks` does in slices. */
export interface GraphStep {
  /**
   * `ended`: the children of the task must learn of it. `retried`: its ancestors must be retried too. `reopened`: its failed children
   * must be looked at again. `raised`: its open parents must get its priority.
   */
  readonly type: "ended" | "retried" | "reopened" | "raised";
  readonly task_id: string;
  readonly at: number;
}

/** The queue of steps, by the positions of its entries. */
export interface GraphProgress {
  readonly oldest: number;
  readonly next: number;
  /** The number of relatives that the first step has already updated. */
  readonly reached: number;
}

/** Returns the ids of a task's parents, each once. */
export function parentIds({ after }: { readonly after?: Parents }): readonly string[] {
  return after === undefined ? [] : [...new Set(Object.values(after))];
}

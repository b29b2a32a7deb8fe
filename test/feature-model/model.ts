/**
 * What the manual promises about tasks, pipelines, circuits and files. The model shares no code with the
 * state machine, and applies every change immediately.
 */
import assert from "node:assert/strict";
import type { StoredFile } from "../../src/client/index.ts";
import type { SealedBody } from "../../src/client/sealed.ts";

export const TENANTS = ["ann", "bob"] as const;
export type Tenant = (typeof TENANTS)[number];
export const CIRCUITS = ["part-v1", "part-v2", "join-v1"] as const;
export type Circuit = (typeof CIRCUITS)[number];

type Open = "blocked" | "scheduled" | "pending" | "leased";
type Finished = "completed" | "failed" | "cancelled" | "expired";

/** Everything that decides whether two submissions are duplicates. */
export interface Content {
  readonly owner: Tenant;
  readonly circuit: Circuit;
  readonly secret: string;
  /** The text of the task's input file. */
  readonly text?: string;
  readonly after?: Readonly<Record<string, string>>;
  readonly sealed?: SealedBody;
}

export interface Task {
  readonly id: string;
  readonly content: Content;
  /** The file that the task was submitted with. It is erased once the task has completed. */
  readonly file: StoredFile | undefined;
  status: Open | Finished;
  priority: number;
  tags: readonly string[];
  isDelayed: boolean;
  isParentFailed?: boolean;
  /** Whether a worker gave the task back or lost it, after which it may wait for its next attempt. */
  wasInterrupted?: boolean;
  leaseId?: string | undefined;
  result?: { readonly text: string; readonly file: StoredFile };
}

export interface Lease {
  readonly id: string;
  readonly taskId: string;
  readonly workerId: string;
  /** A backup doesn't record which process held a lease, so a restored lease outlives a restart. */
  isRestored?: boolean;
}

/** Everything that a restore rolls back. */
export interface ModelState {
  /** The tasks, in order of submission. */
  readonly tasks: Map<string, Task>;
  readonly paused: Set<Circuit>;
  readonly retired: Set<Circuit>;
  /** The number of unused holds on each file that has any. */
  readonly holds: Map<string, number>;
  readonly tokens: Map<Tenant, string>;
  readonly bootIds: Map<string, string>;
  /** The leases for which a worker may still deliver a result, including those that have ended. */
  readonly leases: Set<Lease>;
}

export const hasNoResult = ({ status }: Task): boolean => ["failed", "cancelled", "expired"].includes(status);
export const isFinished = (task: Task): boolean => task.status === "completed" || hasNoResult(task);
export const isOpen = (task: Task): boolean => !isFinished(task);
export const parentIdsOf = ({ after = {} }: Content): readonly string[] => Object.values(after);

export const hasFingerprint = ({ sealed }: Content): boolean => sealed?.sealed.fingerprint !== undefined;

/** With a fingerprint, the plaintext and the recipient identify a sealed task. Otherwise its ciphertexts do. */
function identityOf(content: Content): string {
  const recipient = content.sealed?.sealed.recipient;
  return JSON.stringify(hasFingerprint(content) ? { ...content, sealed: recipient, text: "" } : content);
}

export type Held = Pick<StoredFile, "file_id" | "hold">;

export class Model {
  state: ModelState = {
    tasks: new Map(),
    paused: new Set(),
    retired: new Set(),
    holds: new Map(),
    tokens: new Map(),
    bootIds: new Map(),
    leases: new Set(),
  };

  /** The names of the holds that haven't ended. A restore loses them, although the holds remain. */
  readonly holdNames = new Set<string>();

  get tasks(): readonly Task[] {
    return [...this.state.tasks.values()];
  }

  /**
   * Returns the open or completed task that a submission of this content would duplicate. There can be two,
   * because retrying a task reopens all its ancestors, even equal ones. The cluster may then choose either.
   */
  duplicateOf(content: Content, chosenId?: string): Task | undefined {
    const text = identityOf(content);
    const equal = this.tasks.filter((task) => !hasNoResult(task) && identityOf(task.content) === text);
    return equal.find(({ id }) => id === chosenId) ?? equal[0];
  }

  /** Returns the IDs of the files that a task or a hold keeps stored. */
  storedFiles(): Set<string> {
    const used = this.tasks.flatMap(({ file, result }) => (result?.file ?? file)?.file_id ?? []);
    return new Set([...used, ...this.state.holds.keys()]);
  }

  addHold({ file_id, hold }: Held): void {
    assert(hold !== undefined, "an upload's hold has no name");
    this.holdNames.add(hold);
    this.state.holds.set(file_id, (this.state.holds.get(file_id) ?? 0) + 1);
  }

  /** Ends this upload's hold, unless it has already ended. */
  endHold({ file_id: fileId, hold = "" }: Held): void {
    if (!this.holdNames.delete(hold)) return;
    const left = (this.state.holds.get(fileId) ?? 0) - 1;
    if (left > 0) this.state.holds.set(fileId, left);
    else this.state.holds.delete(fileId);
  }

  add(task: Omit<Task, "status">): Task {
    const added: Task = { ...task, status: "pending" };
    this.state.tasks.set(added.id, added);
    this.#place(added);
    return added;
  }

  /** Raises the priority of an open task and its open ancestors. */
  raise(task: Task, priority: number): void {
    if (isFinished(task) || task.priority >= priority) return;
    task.priority = priority;
    for (const parent of this.#parentsOf(task)) if (parent !== undefined) this.raise(parent, priority);
  }

  finish(task: Task, status: Finished): void {
    Object.assign(task, { status, isParentFailed: false, leaseId: undefined });
    this.#updateChildren(task);
  }

  requeue(task: Task): void {
    Object.assign(task, { status: "pending", wasInterrupted: true, leaseId: undefined });
  }

  // The three actions return the API's error code, or "ok".

  cancel(task: Task): string {
    if (isFinished(task)) return task.status === "cancelled" ? "ok" : "task-conflict";
    this.finish(task, "cancelled");
    return "ok";
  }

  delete(task: Task): string {
    if (isOpen(task) || this.#childrenOf(task).some(isOpen)) return "task-conflict";
    this.state.tasks.delete(task.id);
    return "ok";
  }

  /** Retries a task and its ancestors that have no result, and reopens the descendants that they failed. */
  retry(task: Task): string {
    if (task.status === "completed" || task.status === "leased") return "task-conflict";
    const retried = new Set([task]);
    if (isFinished(task)) {
      const refusal = this.#whyNotReopened(task);
      if (refusal !== undefined) return refusal;
      for (const parent of this.#failedAncestorsOf(task)) {
        if (parent === undefined || this.#whyNotReopened(parent) !== undefined) return "task-conflict";
        retried.add(parent);
      }
    }
    const parentsFirst = this.tasks.filter((other) => retried.has(other));
    for (const each of parentsFirst) {
      each.isDelayed = false;
      this.#place(each);
    }
    for (const each of parentsFirst) this.#reopenChildren(each);
    return "ok";
  }

  /** A retired circuit is removed with its last open task, and that ends its pause. */
  removeRetiredCircuits(): void {
    for (const circuit of this.state.retired)
      if (!this.tasks.some((task) => task.content.circuit === circuit && isOpen(task)))
        this.state.paused.delete(circuit);
  }

  /** Returns the task's parents, with `undefined` for each deleted one. */
  #parentsOf({ content }: Task): readonly (Task | undefined)[] {
    return parentIdsOf(content).map((id) => this.state.tasks.get(id));
  }

  #childrenOf({ id }: Task): readonly Task[] {
    return this.tasks.filter(({ content }) => parentIdsOf(content).includes(id));
  }

  /** Returns the ancestors that a retry must reopen. It includes `undefined` if one has been deleted. */
  #failedAncestorsOf(task: Task): ReadonlySet<Task | undefined> {
    const found = new Set<Task | undefined>([task]);
    for (const each of found)
      for (const parent of each === undefined ? [] : this.#parentsOf(each))
        if (parent === undefined || hasNoResult(parent)) found.add(parent);
    found.delete(task);
    return found;
  }

  #whyNotReopened({ content }: Task): string | undefined {
    if (this.state.retired.has(content.circuit)) return "circuit-retired";
    return this.duplicateOf(content) && "task-conflict";
  }

  /** Gives a waiting task the status that follows from its parents and its delay. */
  #place(task: Task): void {
    const parents = this.#parentsOf(task).filter((parent) => parent !== undefined);
    task.isParentFailed = parents.some(hasNoResult);
    if (task.isParentFailed) task.status = "failed";
    else if (parents.some(isOpen)) {
      task.status = "blocked";
      for (const parent of parents) this.raise(parent, task.priority);
    } else task.status = task.isDelayed ? "scheduled" : "pending";
  }

  #updateChildren(task: Task): void {
    for (const child of this.#childrenOf(task)) {
      if (child.status !== "blocked") continue;
      this.#place(child);
      if (isFinished(child)) this.#updateChildren(child);
    }
  }

  #reopenChildren(task: Task): void {
    for (const child of this.#childrenOf(task)) {
      const isStuck = this.#parentsOf(child).some((parent) => parent === undefined || hasNoResult(parent));
      if (!child.isParentFailed || isStuck || this.#whyNotReopened(child) !== undefined) continue;
      this.#place(child);
      this.#reopenChildren(child);
    }
  }
}

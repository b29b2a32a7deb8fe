/**
 * Splits the waiting tasks of one circuit into lanes. A lane is a queue of the tasks that have the same
 * tenant and the same needs, which are the labels and capabilities that they require (needs.ts). A pull reads
 * only the lanes whose needs its worker meets, so other tasks do not slow it down. Tenants are served
 * round-robin.
 */

import { Heap } from "./heap.ts";
import { traitsIn, traitsOf, type WorkerTraits } from "./needs.ts";
import type { Retries } from "./retries.ts";
import { Tally } from "./tally.ts";

export interface Lane<Entry> {
  readonly needs: string;
  /**
   * The tasks' owner, if its token is marked as a separate tenant. All other owners are grouped into one
   * tenant, whose name is the empty string.
   */
  readonly tenant: string;
  /**
   * The tasks that are no longer delayed. Removal is lazy: a removed task's entry stays in the heap until it
   * reaches the top.
   */
  readonly ready: Heap<Entry>;
  /** The number of tasks, including delayed ones. */
  tasks: number;
  /**
   * The number of tasks that are not delayed. `doubted` counts those that have failed twice, and `promising`
   * the others.
   */
  readonly due: Record<"promising" | "doubted", number>;
  /**
   * Previously failed tasks that some workers may not take, if any. They are stored here instead of in
   * `ready`.
   */
  retries?: Retries<Entry> | undefined;
}

/**
 * The estimated memory used by one lane, including its heap and map entries, and by one `#prefixes` entry,
 * excluding its text.
 */
const LANE_BYTES = 600;
const PREFIX_BYTES = 100;
const NO_NEEDS: readonly string[] = [""];

export class Lanes<Entry> {
  /** An estimate of the memory used, without the entries. */
  bytes = 0;
  /** Number of tasks that require a label or a capability. */
  demanding = 0;
  /** The lanes, keyed by their tasks' required labels and capabilities, and then by tenant. */
  readonly #lanes = new Map<string, Map<string, Lane<Entry>>>();
  /**
   * A trie over the lanes' sorted requirements (labels and capabilities), stored as the number of lanes with
   * each prefix. A search follows only the branches whose requirements the worker meets.
   */
  readonly #prefixes = new Tally();
  /** The number of lanes per tenant. The map's key order is the tenants' round-robin order. */
  readonly #tenantOrder: Map<string, number>;
  readonly #before: (a: Entry, b: Entry) => boolean;

  /**
   * @param tenantOrder The stored round-robin order of tenants, used to rebuild the queue after a restart.
   */
  constructor(before: (a: Entry, b: Entry) => boolean, tenantOrder: readonly string[] = []) {
    this.#before = before;
    this.#tenantOrder = new Map(tenantOrder.map((tenant) => [tenant, 0]));
  }

  get line(): Iterable<string> {
    return this.#tenantOrder.keys();
  }

  served(tenant: string): void {
    const lanes = this.#tenantOrder.get(tenant);
    if (lanes === undefined || this.#tenantOrder.size === 1) return;
    this.#tenantOrder.delete(tenant);
    this.#tenantOrder.set(tenant, lanes);
  }

  lane(needs: string, tenant: string): Lane<Entry> | undefined {
    return this.#lanes.get(needs)?.get(tenant);
  }

  withNeeds(needs: string): Iterable<Lane<Entry>> {
    return this.#lanes.get(needs)?.values() ?? [];
  }

  *all(): Iterable<Lane<Entry>> {
    for (const lanes of this.#lanes.values()) yield* lanes.values();
  }

  /**
   * Returns the sets of requirements that this worker meets, as keys of `#lanes`. The list can also contain
   * prefixes of those keys that have no lane.
   */
  metBy(worker: WorkerTraits): readonly string[] {
    if (this.demanding === 0) return NO_NEEDS;
    const met = [""];
    for (const trait of traitsOf(worker))
      for (const prefix of met.slice()) if (this.#prefixes.get(prefix + trait) > 0) met.push(prefix + trait);
    return met;
  }

  /**
   * Counts a new task, and returns the lane for its requirements and tenant, creating it if necessary. The
   * caller inserts the task.
   */
  enter(needs: string, tenant: string): Lane<Entry> {
    let lane = this.lane(needs, tenant);
    if (lane === undefined) {
      lane = { needs, tenant, ready: new Heap(this.#before), tasks: 0, due: { promising: 0, doubted: 0 } };
      this.#lanes.set(needs, (this.#lanes.get(needs) ?? new Map()).set(tenant, lane));
      this.#count(lane, 1);
    }
    lane.tasks++;
    if (needs !== "") this.demanding++;
    return lane;
  }

  leave(lane: Lane<Entry>): void {
    const { needs, tenant } = lane;
    if (needs !== "") this.demanding--;
    if (--lane.tasks > 0) return;
    const lanes = this.#lanes.get(needs);
    lanes?.delete(tenant);
    if (lanes?.size === 0) this.#lanes.delete(needs);
    this.#count(lane, -1);
  }

  #count({ needs, tenant }: Lane<Entry>, more: 1 | -1): void {
    const lanes = (this.#tenantOrder.get(tenant) ?? 0) + more;
    if (lanes === 0) this.#tenantOrder.delete(tenant);
    else this.#tenantOrder.set(tenant, lanes);
    this.bytes += more * LANE_BYTES;
    let prefix = "";
    for (const trait of traitsIn(needs)) {
      prefix += trait;
      this.#prefixes.add(prefix, more);
      this.bytes += more * (PREFIX_BYTES + 2 * prefix.length);
    }
  }
}

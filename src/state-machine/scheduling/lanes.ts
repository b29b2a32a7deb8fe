/**
 * The waiting tasks of one circuit, in a lane for each combination of needs and tenant. A worker looks only into the lanes whose
 * needs it meets, so other tasks cost it nothing, however many they are. Tenants stand in line, and one that is served goes last.
 */

import { Heap } from "./heap.ts";
import { type Traited, traitsIn, traitsOf } from "./needs.ts";
import type { Retries } from "./retries.ts";
import { Tally } from "./tally.ts";

export interface Lane<Entry> {
  readonly needs: string;
  /** The tenant is empty for tasks that take no turns of their own. */
  readonly tenant: string;
  /** The tasks that are due, and stale entries. */
  readonly ready: Heap<Entry>;
  /** The number of tasks, including delayed ones. */
  tasks: number;
  /** The number of tasks that are not delayed: those that have not failed twice, and the others. */
  readonly due: Record<"promising" | "doubted", number>;
  /** The lane's tasks that avoid some workers. They are not in `ready`. Absent: none. */
  retries?: Retries<Entry> | undefined;
}

/** The memory of a lane with its heap and its map entries, and that of one prefix of its needs without the text. */
const LANE_BYTES = 600;
const PREFIX_BYTES = 100;
const NO_NEEDS: readonly string[] = [""];

export class Lanes<Entry> {
  /** An estimate of the memory used, without the entries. */
  bytes = 0;
  /** Number of tasks that have needs. */
  demanding = 0;
  /** The lanes by needs, then by tenant. */
  readonly #lanes = new Map<string, Map<string, Lane<Entry>>>();
  /** The prefixes of the lanes' needs. They form a tree, of which a worker visits only the branches that it meets. */
  readonly #prefixes = new Tally();
  /** Number of lanes by tenant, in the order of their turns. */
  readonly #line: Map<string, number>;
  readonly #before: (a: Entry, b: Entry) => boolean;

  /** @param line the stored order of the tenants whose tasks are about to be added */
  constructor(before: (a: Entry, b: Entry) => boolean, line: readonly string[] = []) {
    this.#before = before;
    this.#line = new Map(line.map((tenant) => [tenant, 0]));
  }

  get line(): Iterable<string> {
    return this.#line.keys();
  }

  served(tenant: string): void {
    const lanes = this.#line.get(tenant);
    if (lanes === undefined || this.#line.size === 1) return;
    this.#line.delete(tenant);
    this.#line.set(tenant, lanes);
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

  /** Includes the needs of every lane whose tasks the worker can take, and no needs that it does not meet. */
  metBy(worker: Traited): readonly string[] {
    if (this.demanding === 0) return NO_NEEDS;
    const met = [""];
    for (const trait of traitsOf(worker))
      for (const prefix of met.slice()) if (this.#prefixes.get(prefix + trait) > 0) met.push(prefix + trait);
    return met;
  }

  /** Counts a task, and returns its lane. */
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
    const lanes = (this.#line.get(tenant) ?? 0) + more;
    if (lanes === 0) this.#line.delete(tenant);
    else this.#line.set(tenant, lanes);
    this.bytes += more * LANE_BYTES;
    let prefix = "";
    for (const trait of traitsIn(needs)) {
      prefix += trait;
      this.#prefixes.add(prefix, more);
      this.bytes += more * (PREFIX_BYTES + 2 * prefix.length);
    }
  }
}

/**
 * Defines the failover test matrix. Each cell combines a profile, a cluster state, a fault, the replica that
 * fails (the victim), and the first request after the fault.
 */

import { Random } from "../raft/simulation/random.ts";

export const DIMENSIONS = {
  /** `balanced` runs on three hosts, each with its own router. `cloudflare` runs behind a single address. */
  profile: ["balanced", "cloudflare"],
  state: ["busy", "idle", "sockets", "waits", "proof", "snapshot", "restarted"],
  fault: [
    "killed",
    "frozen",
    "cut from all",
    "cut from replicas",
    "cut outgoing",
    "cut incoming",
    "storage hangs",
  ],
  /**
   * The replica that fails. On hosts, `connected` means that the pool and the waiting clients use the
   * victim's host. On Cloudflare, it means that each request reaches a fresh router, which tries the follower
   * first.
   */
  victim: ["leader", "follower", "connected leader", "connected follower"],
  /**
   * What happens first after the fault. With `due`, the test sends no request until one task's delay and
   * another task's deadline have passed. With `monitoring`, it sends no request for the entire allowed
   * recovery time.
   */
  first: ["write", "read", "pull", "completion", "due", "monitoring"],
} as const;

export type Cell = CellOf<typeof DIMENSIONS>;

export const IDLE_STATES: readonly Cell["state"][] = ["idle", "sockets", "waits"];

/** Rules out impossible cells: a completion needs a lease, and a cluster with a lease is never idle. */
function isMeaningful({ state, first }: Cell): boolean {
  return first !== "completion" || !IDLE_STATES.includes(state);
}

/** A cell of a test matrix, which has one value for each dimension. */
export type CellOf<Given extends Readonly<Record<string, readonly string[]>>> = {
  readonly [Name in keyof Given]: Given[Name][number];
};

export function combinationsOf<Given extends Readonly<Record<string, readonly string[]>>>(
  dimensions: Given,
): readonly CellOf<Given>[] {
  let cells: readonly object[] = [{}];
  for (const [name, values] of Object.entries(dimensions))
    cells = cells.flatMap((cell) => values.map((value) => ({ ...cell, [name]: value })));
  return cells as readonly CellOf<Given>[];
}

export function allCells(): readonly Cell[] {
  return combinationsOf(DIMENSIONS).filter(isMeaningful);
}

export function titleOf(cell: Readonly<Record<string, string>>): string {
  return Object.values(cell).join(", ");
}

export function pairsOf(cell: Cell): readonly string[] {
  const values = Object.values(cell);
  return values.flatMap((one, at) => values.slice(at + 1).map((other) => `${one} & ${other}`));
}

/**
 * Returns a small set of cells that covers every pair of values, by greedily picking the cell that adds the
 * most uncovered pairs.
 */
export function pairwiseCells(): readonly Cell[] {
  // Shuffle the cells. Otherwise ties would always favor the first value of each dimension.
  const random = new Random(1);
  const cells = allCells()
    .map((cell) => ({ cell, pairs: pairsOf(cell), order: random.next() }))
    .sort((a, b) => a.order - b.order);
  const missing = new Set(cells.flatMap(({ pairs }) => pairs));
  const chosen: Cell[] = [];
  while (missing.size > 0) {
    const gains = cells.map(({ pairs }) => pairs.filter((pair) => missing.has(pair)).length);
    const best = cells[gains.indexOf(Math.max(...gains))];
    if (best === undefined) break;
    chosen.push(best.cell);
    for (const pair of best.pairs) missing.delete(pair);
  }
  return chosen;
}

import type { Workspaces } from "../artifacts/workspaces.ts";

/** How a prover that has files to download takes its turn, so that its downloads hold no slot of the pool. */
export interface Turn {
  /** Call it before the downloads. The pool then keeps room on the disk for what the proof writes into this directory. */
  worksIn(directory: string, workspaces: Workspaces): void;
  /** Call it when the files are there. Resolves when the pool has a slot for the proof. */
  slot(): Promise<void>;
  /**
   * Call it last before the proof. Waits for the slot and for the cluster's consent, and starts the time limit.
   * @param load_allowance_ms the limit is longer by this much, because a program first loads its key
   */
  begin(load_allowance_ms?: number): Promise<void>;
  /** A program has to load its key after all, so the time limit is longer by this much. */
  loads(load_allowance_ms: number): void;
  /** Frees the slot before the prover has cleaned up. Otherwise the pool does that afterwards. */
  end(): void;
  /** The result exists, and only has to be prepared for its delivery. This ends the time limit and frees the slot. */
  proved(): void;
  /** A download waits for its server or for room; without `by`, the proof waits for something else; without arguments, it goes on. Throws if the pool will not wait for it. */
  stalled(reason?: string, by?: "server" | "room"): void;
  /** Returns the current time limit, because that of a circuit can be raised during a proof. */
  limit(): number | undefined;
}

import type { Workspaces } from "../artifacts/workspaces.ts";

/** Work that a job does before or after its proof, without a slot. */
export interface SideWork {
  /** A `witness` command, or a job for a proving thread. */
  readonly kind: "witness" | "thread";
  /** How many of the worker's jobs may do this kind of work at once. */
  readonly concurrency: number;
  /** The memory that it needs in the pool's process. */
  readonly bytes: number;
}

/**
 * Lets a prover control when its job is admitted, so that the job doesn't occupy one of the pool's slots
 * while it downloads files or calculates its witness.
 */
export interface AdmissionHandle {
  /**
   * Asks the pool to reserve disk space for what the job will write to `directory`. Call it before
   * downloading.
   */
  worksIn(directory: string, workspaces: Workspaces): void;
  /**
   * Waits until the pool's limits allow the work, and calls `run`. Use it either between the downloads and
   * `slot`, or after `beginChecks`.
   */
  aside<Result>(work: SideWork, run: () => Promise<Result>): Promise<Result>;
  /** Waits until the pool has a slot for the proof. Call it once the proof's inputs are ready. */
  slot(): Promise<void>;
  /**
   * Waits for a slot and for the cluster's permission to start, then starts the clock on the time limit. Call
   * it immediately before proving.
   *
   * @param loadAllowanceMs Extra time to allow for a program that must load its key first.
   */
  begin(loadAllowanceMs?: number): Promise<void>;
  /** Extends the time limit to allow for loading a key. Use it if that need arises only after `begin`. */
  loads(loadAllowanceMs: number): void;
  /**
   * Stops the cluster's clock, because only checks remain. The job counts toward `MAX_PROOFS` until `end`.
   *
   * @param keepsSlot If false, the slot passes to the next job.
   */
  beginChecks(keepsSlot: boolean): void;
  /** Releases the slot early. Otherwise, the pool releases it after the prover has cleaned up. */
  end(): void;
  /**
   * Reports that proving has finished, and that the result only needs to be prepared for delivery. This lifts
   * the time limit and releases the slot.
   */
  proved(): void;
  /**
   * Reports that the job is blocked. Call it without arguments when the job resumes.
   *
   * @param reason An explanation for users, which the pool sends to the cluster.
   * @param by "server" if a download's server is failing or too slow, or "room" if the job needs disk space.
   *   Omit it for any other wait.
   * @throws {ProverError} If `by` is "server" and too many downloads are already stalled.
   */
  stalled(reason?: string, by?: "server" | "room"): void;
  /**
   * Returns the current time limit. It may change, because a circuit's limit can be raised while a proof
   * runs.
   */
  limit(): number | undefined;
}

import type { Steps } from "./steps.ts";

/** A completed task's proof and signals, as the cluster stores them. */
export interface StoredProof {
  readonly proof: unknown;
  readonly public_inputs: readonly (string | null)[];
}

/**
 * Describes a circuit that rejects proofs that it once accepted, because its key or its default versions have
 * changed. Such proofs must never be returned as `cached`.
 */
export interface Narrowing {
  /** Added to the content hash of new tasks, so that no task from before the change is a duplicate, even an open one. */
  readonly salt?: string | undefined;
  /** Checks the proof of a task with the same content hash, which a host without the change may have completed. */
  accepts(stored: StoredProof): Steps<boolean>;
}

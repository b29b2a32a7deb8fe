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
  /** Added to the content hash of new tasks, so that the tasks from before the change aren't duplicates. */
  readonly salt: string;
  /** Checks the proof of a newer task, which a host without the change may have completed. */
  accepts(stored: StoredProof): Steps<boolean>;
}

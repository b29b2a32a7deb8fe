// The proving thread's side of sharing work with helper threads. runtime/helpers.ts is the main thread's
// side.

import { type Progress, runNextPart, type Stage, waitForParts } from "./stages.ts";

/** The protocol-independent fields that the main thread needs in order to assign helpers to a proof. */
export interface SharedWork {
  readonly threads_max: number;
  /**
   * The number of scalars in the buffers allocated for this work. Threads use it to decide when to force a
   * garbage collection.
   */
  readonly scalar_count: number;
  readonly progress: Progress;
}

/** Lets a proving thread use the pool's idle cores, on which helper threads compute parts of its proof. */
export interface Help<Work extends SharedWork> {
  /** Returns this proof's current share of the pool's cores, including the core of the calling thread. */
  cores(): number;
  /**
   * Lets helpers join the work, now or whenever cores become idle. A proof may offer more work only after
   * this work has finished.
   */
  offer(work: Work): void;
}

/**
 * Runs every part that no helper thread claims, so the work finishes even without helpers. Returns false if a
 * helper died and left its part incomplete. That isn't the fault of the arithmetic or the witness, so the
 * caller should redo the work without helpers.
 *
 * @param meanwhile Work that only this thread can do. It runs first, while the helpers get started.
 */
export function runWithHelp<Work extends SharedWork>(
  work: Work,
  stages: readonly Stage[],
  help: Help<Work> | undefined,
  meanwhile?: () => void,
): boolean {
  // Offer the work once, as soon as this proof's share exceeds one core. We don't offer it while all cores
  // are busy, because any thread that receives its buffers keeps them alive until that thread's next garbage
  // collection.
  let pendingHelp = work.threads_max > 1 ? help : undefined;
  function offer(): void {
    if (pendingHelp === undefined || pendingHelp.cores() === 1) return;
    pendingHelp.offer(work);
    pendingHelp = undefined;
  }
  offer();
  meanwhile?.();
  do offer();
  while (runNextPart(stages, work.progress));
  return waitForParts(work.progress, work.progress.parts);
}

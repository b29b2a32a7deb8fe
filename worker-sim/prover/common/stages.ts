// Shares the work of one proof between any number of threads, which may join and leave at any time.
//
// The work is a sequence of stages, and each stage has independent parts. All parts are numbered in one
// sequence, and a thread claims the next number with an atomic addition. The invariants:
//
// 1. Each part is claimed once, and the thread that claims it finishes it or abandons the whole work.
// 2. A part starts only when as many parts have finished as the earlier stages have. No later part can be
//    among these, because it waits for at least the same count. The atomic counter also makes the writes of
//    the earlier stages visible.
// 3. Parts are claimed in order, so the earliest unfinished part never waits, and threads cannot deadlock.

export interface Stage {
  readonly parts: number;
  /**
   * Runs one part. The parts of a stage must write to disjoint memory, and must not read each other's output.
   */
  run(part: number): void;
}

/**
 * The progress of one proof: its total number of parts (units of work), and shared counters of the claimed
 * and the finished parts.
 */
export interface Progress {
  readonly parts: number;
  readonly counters: Int32Array;
}

const [CLAIMED, FINISHED] = [0, 1];
/**
 * Setting the FINISHED counter to this value cancels the work. It is low enough to remain negative even if
 * running threads still increment it.
 */
const ABANDONED = -(2 ** 30);

export function createProgress(stages: readonly Stage[]): Progress {
  const parts = stages.reduce((sum, stage) => sum + stage.parts, 0);
  return { parts, counters: new Int32Array(new SharedArrayBuffer(8)) };
}

export const isFinished = ({ parts, counters }: Progress): boolean =>
  Atomics.load(counters, FINISHED) === parts;

export const hasUnclaimedParts = ({ parts, counters }: Progress): boolean =>
  Atomics.load(counters, CLAIMED) < parts && Atomics.load(counters, FINISHED) >= 0;

/**
 * Cancels the work. Waiting threads wake up, and each running thread stops after its current part (unit of
 * work).
 */
export function abandon({ counters }: Progress): void {
  Atomics.store(counters, FINISHED, ABANDONED);
  Atomics.notify(counters, FINISHED);
}

/** Blocks until `count` parts have finished. Returns false if the work was abandoned. */
export function waitForParts({ counters }: Progress, count: number): boolean {
  for (;;) {
    const finished = Atomics.load(counters, FINISHED);
    if (finished < 0 || finished >= count) return finished >= 0;
    Atomics.wait(counters, FINISHED, finished);
  }
}

/** Claims and runs one part. Returns false if no part was left, or if the work was abandoned. */
export function runNextPart(stages: readonly Stage[], progress: Progress): boolean {
  const { counters } = progress;
  const claimed = Atomics.add(counters, CLAIMED, 1);
  let first = 0;
  for (const stage of stages) {
    if (claimed >= first + stage.parts) {
      first += stage.parts;
      continue;
    }
    if (!waitForParts(progress, first)) return false;
    try {
      stage.run(claimed - first);
    } catch (error) {
      abandon(progress);
      throw error;
    }
    // Only the last part of a stage to finish wakes the other threads, because they wait only for whole
    // stages.
    if (Atomics.add(counters, FINISHED, 1) + 1 === first + stage.parts) Atomics.notify(counters, FINISHED);
    return true;
  }
  return false;
}

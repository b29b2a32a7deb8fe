// Shares the work of one proof among any number of threads, which may join and leave at any time.
//
// The work is a sequence of stages, each of which consists of independent parts. The parts of all stages are
// numbered consecutively, and a thread claims the next one with an atomic increment. The invariants are:
//
// 1. Each part is claimed exactly once. The thread that claims it either finishes it or abandons the entire
//    work.
// 2. A part starts only when the count of finished parts reaches the number of parts in all earlier stages.
//    Those stages must then be complete, because every later part waits for at least the same count. The
//    atomic counter also makes their writes visible.
// 3. Parts are claimed in order, so the earliest unfinished part never waits, and threads can't deadlock.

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
    // Wake the other threads only when a stage is complete, because they never wait for individual parts.
    if (Atomics.add(counters, FINISHED, 1) + 1 === first + stage.parts) Atomics.notify(counters, FINISHED);
    return true;
  }
  return false;
}

// Long computations in steps. The coordinator handles other requests between the steps; a prover runs them without a pause.

/** Whether other computations have done the work, so that only one short step is left. */
export type IsDecided = () => boolean;

export type Steps<Result> = Generator<IsDecided | undefined, Result, undefined>;

/** Pauses, and then runs one long step. */
export function* inItsOwnTurn<Result>(compute: () => Result): Steps<Result> {
  yield;
  return compute();
}

/** Runs all steps without a pause. */
export function atOnce<Result>(steps: Steps<Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}

/** One short step, without a pause. */
// biome-ignore lint/correctness/useYield: it has nothing to pause between
export function* inOneStep<Result>(compute: () => Result): Steps<Result> {
  return compute();
}

/** Works through a list in parts of `size`, with a pause between two parts. */
export function* inParts<Item, Result>(
  items: readonly Item[],
  size: number,
  work: (part: readonly Item[], offset: number) => Result,
): Steps<Result[]> {
  const results: Result[] = [];
  for (let offset = 0; offset < items.length; offset += size) {
    if (offset > 0) yield;
    results.push(work(items.slice(offset, offset + size), offset));
  }
  return results;
}

/** Computes a result once. Each caller takes the next step, so the work survives a caller that stops. */
export function shared<Result>(start: () => Steps<Result>): () => Steps<Result> {
  let steps: Steps<Result> | undefined;
  let last: IteratorResult<unknown, Result> | undefined;
  return function* () {
    while (!last?.done) {
      // A generator that has thrown cannot go on, so it is kept only after its step.
      const running = steps ?? start();
      steps = undefined;
      last = running.next();
      steps = running;
      if (!last.done) yield;
    }
    return last.value;
  };
}

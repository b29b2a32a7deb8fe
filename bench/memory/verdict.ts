/** Decides from samples whether a process keeps something without a bound. */

export interface Usage {
  /** After a full collection. */
  readonly heap_mb: number;
  readonly resident_mb: number;
  readonly descriptors: number;
}

/** Growth below these amounts is noise, such as compiled code and the allocator's spare pages. */
const NOISE: Usage = { heap_mb: 3, resident_mb: 40, descriptors: 20 };

const median = (values: readonly number[]): number =>
  values.toSorted((one, other) => one - other)[Math.floor(values.length / 2)] ?? Number.NaN;

/** The rise from the first value to the last along the median of all slopes, which a few outliers do not move. */
export function rise(values: readonly number[]): number {
  const slopes = values.flatMap((one, at) =>
    values.slice(at + 1).map((other, nth) => (other - one) / (nth + 1)),
  );
  return median(slopes) * (values.length - 1);
}

/** @param loaded samples at even distances under a constant load */
export function leaksOf(loaded: readonly Usage[], idle: Usage): readonly string[] {
  const half = Math.floor(loaded.length / 2);
  return (["heap_mb", "resident_mb", "descriptors"] as const).flatMap((what) => {
    const values = loaded.map((usage) => usage[what]);
    const grown = rise(values.slice(half));
    // The first quarter warms the process up.
    const kept = idle[what] - median(values.slice(Math.floor(half / 2), half));
    return [
      ...(grown <= NOISE[what] ? [] : [`${what} rose by ${grown.toFixed(1)} in the second half`]),
      ...(kept <= NOISE[what]
        ? []
        : [`${what} is ${kept.toFixed(1)} higher when idle than in the second quarter`]),
    ];
  });
}

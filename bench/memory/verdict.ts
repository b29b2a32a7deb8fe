/** Detects leaks from samples of a process's resource usage. */

export interface Usage {
  /** The heap size after a full garbage collection. */
  readonly heap_mb: number;
  readonly resident_mb: number;
  readonly descriptors: number;
}

/** Growth below these amounts is noise, such as compiled code and the allocator's spare pages. */
const NOISE: Usage = { heap_mb: 3, resident_mb: 40, descriptors: 20 };

const median = (values: readonly number[]): number =>
  values.toSorted((one, other) => one - other)[Math.floor(values.length / 2)] ?? Number.NaN;

/**
 * Estimates the total growth across the values from the median of all pairwise slopes (Theil-Sen), which is
 * robust to outliers.
 */
export function rise(values: readonly number[]): number {
  const slopes = values.flatMap((one, at) =>
    values.slice(at + 1).map((other, nth) => (other - one) / (nth + 1)),
  );
  return median(slopes) * (values.length - 1);
}

/**
 * Returns a message for each sign of a leak.
 *
 * @param loaded Samples taken at regular intervals under constant load.
 */
export function leaksOf(loaded: readonly Usage[], idle: Usage): readonly string[] {
  const half = Math.floor(loaded.length / 2);
  return (["heap_mb", "resident_mb", "descriptors"] as const).flatMap((what) => {
    const values = loaded.map((usage) => usage[what]);
    const grown = rise(values.slice(half));
    // Use the second quarter as the baseline, because the process is still warming up in the first.
    const kept = idle[what] - median(values.slice(Math.floor(half / 2), half));
    return [
      ...(grown <= NOISE[what] ? [] : [`${what} rose by ${grown.toFixed(1)} in the second half`]),
      ...(kept <= NOISE[what]
        ? []
        : [`${what} is ${kept.toFixed(1)} higher when idle than in the second quarter`]),
    ];
  });
}

/** Redacts the metrics for a viewer when `TENANTS=separate`. */

/**
 * Matches per-worker series, whose IDs reveal token names. All other labels identify circuits, replicas,
 * routes or settings, and aren't tenant-specific.
 */
const BY_WORKER = /^(\w+)\{worker=".*"\} (\S+)\n/gm;

/** Replaces each metric's per-worker series with a single total. */
export function withoutWorkerIds(text: string): string {
  const sums = new Map<string, number>();
  for (const [, name = "", value] of text.matchAll(BY_WORKER))
    sums.set(name, (sums.get(name) ?? 0) + Number(value));
  return text.replace(BY_WORKER, (_, name: string) => {
    const sum = sums.get(name);
    sums.delete(name);
    return sum === undefined ? "" : `${name}{worker="(all)"} ${sum}\n`;
  });
}

/**
 * Finds the first position in [from, to) that `matches` by binary search, or returns `to` if none does. All
 * positions after the first match must also match.
 */
export function firstMatch(from: number, to: number, matches: (position: number) => boolean): number {
  let [low, high] = [from, to];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (matches(middle)) high = middle;
    else low = middle + 1;
  }
  return low;
}

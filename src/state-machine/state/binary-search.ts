/** The first position from `from` and below `to` that `matches`, or `to` if none does. All later positions must match too. */
export function firstMatch(from: number, to: number, matches: (position: number) => boolean): number {
  let [low, high] = [from, to];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (matches(middle)) high = middle;
    else low = middle + 1;
  }
  return low;
}

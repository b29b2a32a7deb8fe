/**
 * Names the settings that a user could lower to make the pool's threads use less memory, as in "CONCURRENCY
 * and PROOF_CORES". Returns undefined if both are already 1.
 */
export function reducibleSettings(threads: number, cores: number): string | undefined {
  const names = [...(threads > 1 ? ["CONCURRENCY"] : []), ...(cores > 1 ? ["PROOF_CORES"] : [])];
  return names.length === 0 ? undefined : names.join(" and ");
}

/** Formats the advice for an error about `ulimit -v`. */
export function addressLimitAdvice(reducible: string | undefined): string {
  return `Raise that limit${reducible === undefined ? "" : `, or lower ${reducible}`}`;
}

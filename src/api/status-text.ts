/** The words that the CLI and the dashboard use for the status of a task, attempt, worker or replica. */

/** Lists only the statuses whose word differs from their name in the API. */
const WORDS: ReadonlyMap<string, string> = new Map([
  ["pending", "waiting"],
  ["in_progress", "proving"],
  ["proof-invalid", "invalid proof"],
  ["timed-out", "took too long"],
  ["worker-lost", "lost"],
  ["missing", "lost"],
  ["suspect", "silent"],
  ["dead", "lost"],
  ["answers", "responding"],
]);

export function statusText(status: string): string {
  return WORDS.get(status) ?? status;
}

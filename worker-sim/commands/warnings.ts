/** Warnings about provers whose configuration or behavior could delay or truncate a result. */
import type { PoolLog } from "../log.ts";

const WARNINGS = {
  unguarded:
    'this external circuit has neither "strict" nor "check" in the provers file, so a truncated result could complete a task. Add "strict": true to its entry, and test it with --try',
  ignored:
    'the pool ignored a line of JSON from the program, and is still waiting for a response. With "strict", report success with {} on its own line, the result itself, or the entry\'s "done" text. Write logs to stderr',
  undocumented:
    "the program printed a line that starts with { but isn't a recognized response, so the pool is waiting to confirm that the result is complete. Write logs to stderr",
  left_open:
    "the program responded without closing its result, so the pool had to wait and then stop it. Close the result before responding",
  left_running:
    'the prover reported success, but left a process running. If that process writes the result later, a truncated result could complete the task. Wait for the process, or add a "check"',
  one_shot:
    'the program exited with code 0 without responding, so the pool can\'t tell whether its result is complete. Respond to each job, or remove "job" from the entry',
} as const;

/** Logs a warning, unless it has already been logged for this circuit. */
export type WarnOnce = (circuit: string, about: keyof typeof WARNINGS) => void;

export function createWarnOnce(log: PoolLog | undefined): WarnOnce {
  const warned = new Set<string>();
  return (circuit, about) => {
    if (warned.has(`${circuit} ${about}`)) return;
    warned.add(`${circuit} ${about}`);
    log?.(WARNINGS[about], { circuit }, "warn");
  };
}

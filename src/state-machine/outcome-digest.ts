/**
 * A running digest of all outcomes up to a log entry. Replicas compare digests to detect divergence. Changing
 * what it covers requires a new state machine version (`rules.ts`). Human-readable messages are excluded.
 */
import type { Outcome } from "./outcomes.ts";

/** The FNV-1a prime. Once two digests differ, mixing in identical outcomes never makes them equal again. */
const PRIME = 16_777_619;

function mix(digest: number, value: number): number {
  return Math.imul(digest ^ value, PRIME);
}

function mixText(digest: number, text: string): number {
  let mixed = digest;
  for (let at = 0; at < text.length; at++) mixed = mix(mixed, text.charCodeAt(at));
  return mixed;
}

/** Adds the outcome of the entry at `index`. Returns an unsigned 32-bit number. */
export function digestWith(digest: number, index: number, outcome: Outcome): number {
  return mixOutcome(mixText(mix(digest, index), outcome.type), outcome) >>> 0;
}

function mixOutcome(digest: number, outcome: Outcome): number {
  switch (outcome.type) {
    case "submitted":
    case "task-changed":
    case "attempt-ended":
      return mixText(mixText(digest, outcome.task_id), outcome.status);
    case "batch-submitted":
      return outcome.items.reduce(
        (mixed, { task_id, status }) => mixText(mixText(mixed, task_id), status),
        digest,
      );
    case "tasks-changed":
      return mix(mix(digest, outcome.changed), outcome.skipped);
    case "registered":
    case "granted":
    case "completed":
      return outcome.leases.reduce((mixed, { lease_id }) => mixText(mixed, lease_id), digest);
    case "event-appended":
      return mix(digest, outcome.seq);
    case "operation-applied":
      return mix(mixText(digest, outcome.state), outcome.log_index);
    case "imported":
      return mix(digest, outcome.lines);
    case "circuit-put":
      return mix(digest, Number(outcome.created));
    case "file":
      return mixText(mixText(digest, outcome.file_id), outcome.state);
    case "token-put":
      return mixText(digest, outcome.role);
    case "token-revoked":
      return mix(digest, Number(outcome.variable));
    case "refused":
      return mixText(digest, outcome.code);
    case "done":
      return digest;
  }
}

/**
 * A circuit breaker for commands that make the state machine throw. Each failure forces all replicas to
 * rebuild their state, which takes as long as a restart, so a client that kept retrying could block the
 * cluster. After several failures, the leader therefore rejects that command type for a few seconds.
 */

import type { LogEntry } from "../../protocol/codec.ts";
import type { Declined } from "../../protocol/rpc.ts";
import type { Command } from "../../state-machine/commands.ts";

const FAILURES_MAX = 3;
const WINDOW_MS = 60_000;
const COOLDOWN_MS = 10_000;

export class FailingCommands {
  /** The times of the most recent failures of each command type. */
  readonly #failures = new Map<Command["type"], readonly number[]>();

  add(type: Command["type"], now: number): void {
    this.#failures.set(type, [...(this.#failures.get(type) ?? []), now].slice(-FAILURES_MAX));
  }

  refusal({ type }: Command, now: number): Declined | undefined {
    const failures = this.#failures.get(type);
    const [first = 0] = failures ?? [];
    const last = failures?.at(-1) ?? 0;
    if (failures === undefined || failures.length < FAILURES_MAX || now >= last + COOLDOWN_MS)
      return undefined;
    if (last - first > WINDOW_MS) return undefined;
    const detail = `the state machine failed to apply ${FAILURES_MAX} ${type} commands within a minute; try again in a few seconds`;
    return { type: "unavailable", code: "overloaded", detail, retry_after_ms: last + COOLDOWN_MS - now };
  }
}

/** The log line for an entry that the state machine failed to apply. */
export function describeSkipped(entry: LogEntry, error: Error): string {
  const what = entry.type === "command" ? `${entry.command.type} ${entry.command.id}` : entry.type;
  return `state machine: failed to apply log entry ${entry.index} (${what}), which is skipped on all replicas: ${error.stack}`;
}

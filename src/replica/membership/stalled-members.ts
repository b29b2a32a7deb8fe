/**
 * Detects stalled members, meaning those that are behind and haven't stored any entries for a full detection
 * period.
 */
import type { LogIndex } from "../../raft/index.ts";

export class StalledMembers {
  readonly #detectionMs: number;
  readonly #positions = new Map<string, { readonly index: LogIndex; readonly since: number }>();

  constructor(detectionMs: number) {
    this.#detectionMs = detectionMs;
  }

  /**
   * Records each member's progress.
   *
   * @param positions The last index that each member has stored.
   * @param last The last index in the log.
   */
  update(now: number, positions: ReadonlyMap<string, LogIndex>, last: LogIndex): void {
    for (const member of this.#positions.keys()) if (!positions.has(member)) this.#positions.delete(member);
    for (const [member, index] of positions) {
      if (index < last && this.#positions.get(member)?.index === index) continue;
      this.#positions.set(member, { index, since: now });
    }
  }

  /** Restarts all measurements, so that idle time doesn't count as a stall. */
  reset(): void {
    this.#positions.clear();
  }

  has(member: string, now: number): boolean {
    return now - (this.#positions.get(member)?.since ?? now) > this.#detectionMs;
  }
}

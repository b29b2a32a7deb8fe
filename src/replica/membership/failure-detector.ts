/**
 * Detects network partitions. The leader watches for unresponsive peers, and other replicas watch for the
 * absence of a leader. Each partition is reported once, after the detection period, and is considered over as
 * soon as a message arrives.
 */
export interface Reachability {
  readonly now: number;
  readonly leads: boolean;
  /** When we last heard from each other member, or 0 if we never have. */
  readonly peers: ReadonlyMap<string, number>;
  /** When this replica lost its leader. Undefined while it has one. */
  readonly leaderlessSince: number | undefined;
}

/** The start or end of a partition. `peer` is omitted if this replica itself has lost or found a leader. */
export interface PartitionChange {
  readonly type: "detected" | "recovered";
  readonly peer?: string;
}

const LEADER = "";

export class FailureDetector {
  readonly #detectionMs: number;
  readonly #unresponsive = new Set<string>();
  #ledSince: number | undefined;
  /** Counts the partitions since this instance started. */
  detected = 0;

  constructor(detectionMs: number) {
    this.#detectionMs = detectionMs;
  }

  update({ now, leads, peers, leaderlessSince }: Reachability): readonly PartitionChange[] {
    const changes: PartitionChange[] = [];
    const note = (who: string, since: number): void => {
      const silent = now - since > this.#detectionMs;
      if (silent === this.#unresponsive.has(who)) return;
      if (silent) this.#unresponsive.add(who);
      else this.#unresponsive.delete(who);
      if (silent) this.detected++;
      changes.push({ type: silent ? "detected" : "recovered", ...(who === LEADER ? {} : { peer: who }) });
    };
    note(LEADER, leaderlessSince ?? now);
    this.#ledSince = leads ? (this.#ledSince ?? now) : undefined;
    for (const who of this.#unresponsive) {
      // Only the leader hears from every member, so other replicas can't tell whether a peer is still
      // unresponsive.
      if (who !== LEADER && !(leads && peers.has(who))) this.#unresponsive.delete(who);
    }
    if (this.#ledSince === undefined) return changes;
    for (const [peer, heardAt] of peers) note(peer, Math.max(heardAt, this.#ledSince));
    return changes;
  }
}

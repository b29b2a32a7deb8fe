/**
 * Detects that this replica's storage has been rolled back, for example by restoring a disk snapshot. The
 * leader never resends acknowledged entries, so such a replica can't make progress.
 *
 * A heartbeat's commit index covers only entries that its recipient has acknowledged, and committed entries
 * are never truncated. So if our log is shorter than that index, we have lost entries, no matter how delayed
 * the heartbeat was. A rejected append wouldn't prove that, because it could be stale.
 */
import type { PeerMessage } from "../../protocol/codec.ts";
import { nameOf } from "../../protocol/replica-id.ts";
import type { Raft } from "../../raft/index.ts";
import type { Command } from "../../state-machine/commands.ts";
import { log } from "../../telemetry/log.ts";

export function describeLostEntries(name: string): string {
  return (
    `${name} has lost log entries that it had acknowledged, perhaps because its disk was restored from a snapshot. ` +
    `Replace it: run \`troika cluster remove ${name}\`, then \`cluster add\` and \`cluster promote\` with that name`
  );
}

export class LostEntries {
  readonly #raft: Raft<Command>;
  /** An index that we are known to have acknowledged. It is zero until we detect a loss. */
  #confirmed = 0;

  constructor(raft: Raft<Command>) {
    this.#raft = raft;
  }

  /** Whether acknowledged entries are still missing. This clears once a new leader has resent them. */
  get found(): boolean {
    return this.#confirmed > 0 && this.#confirmed > this.#raft.status.lastLog.index;
  }

  check(message: PeerMessage): void {
    if (message.type !== "heartbeat" || this.found) return;
    const { id, lastLog } = this.#raft.status;
    if (message.commit <= lastLog.index) return;
    this.#confirmed = message.commit;
    const replica = nameOf(id);
    const indexes = { confirmed_index: message.commit, last_index: lastLog.index };
    log({ level: "error", replica, message: `raft: ${describeLostEntries(replica)}`, ...indexes });
  }
}

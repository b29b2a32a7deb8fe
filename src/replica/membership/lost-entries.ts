/**
 * Finds out that this replica's storage was set back, as by a snapshot of its disk. The leader never sends confirmed entries again, so
 * the replica can store nothing more.
 *
 * The commit index in a heartbeat covers only entries that its addressee has confirmed. Those are committed, so no later leader removes
 * them. A shorter log is therefore evidence, however late the heartbeat arrives. A refused append is not, because it may be old.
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
  /** The log has once reached this index. Zero unless a loss was found. */
  #confirmed = 0;

  constructor(raft: Raft<Command>) {
    this.#raft = raft;
  }

  /** A new leader sends the entries again, which ends this condition. */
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

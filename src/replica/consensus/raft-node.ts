/** Starts the Raft core with this project's options, and translates its refusals for callers. */
import type { Configuration } from "../../config/configuration.ts";
import { bytesOf } from "../../protocol/codec.ts";
import { nameOf } from "../../protocol/replica-id.ts";
import type { Declined } from "../../protocol/rpc.ts";
import {
  createRaft,
  type Raft,
  type Configuration as RaftConfiguration,
  type Refusal,
} from "../../raft/index.ts";
import type { Command } from "../../state-machine/commands.ts";
import { COMMAND_BYTES_MAX } from "../limits.ts";
import type { Store } from "../storage/store.ts";
import { IdlePosition } from "./idle-position.ts";
import { sharesThread } from "./shared-thread.ts";

const MEBIBYTE = 1024 * 1024;
/** How long followers may wait for a new commit index. Their clients do not notice such a delay. */
const COMMIT_NOTICE_MS = 15;

/** With a shorter log, the next entries of a follower that lags may be deleted already. */
const LAGGING_TAIL_ENTRIES_MIN = 100;

export function startCore(options: {
  readonly id: string;
  readonly store: Store;
  /** The configuration before the first entry. */
  readonly founded: RaftConfiguration;
  readonly configuration: Configuration;
  readonly now: number;
  /** At most the configured one. The core asks whenever it needs it. */
  readonly heartbeatInterval: () => number;
  readonly isCongested: (peer: string) => boolean;
}): Raft<Command> {
  const { id, store, founded, configuration, now } = options;
  const { checkpoint } = store;
  const hardState = store.hardState();
  const idlePosition = new IdlePosition(store);
  // The stored commit index lacks the last entries. But a group becomes idle only when all its entries are committed.
  const { committed } = idlePosition;
  // The last leader of an idle group campaigns at once. One that was interrupted may fail again: another replica should lead first.
  const { leader, ...withoutLeader } = hardState;
  const lastLog = { index: store.log.lastIndex };
  const isInterrupted = leader === id && !idlePosition.matches({ term: hardState.term, lastLog });
  return createRaft<Command>({
    id,
    restored: {
      hardState: {
        ...(isInterrupted ? withoutLeader : hardState),
        commit: Math.max(hardState.commit, committed),
      },
      configuration: founded,
      applied: checkpoint?.last.index ?? 0,
      ...(checkpoint === undefined ? {} : { snapshot: checkpoint }),
    },
    log: store.log,
    timing: {
      get heartbeatInterval() {
        return options.heartbeatInterval();
      },
      leaderStickiness: configuration.leader_stickiness_ms,
      electionTimeout: configuration.election_ms,
      snapshotTimeout: configuration.snapshot_timeout_ms,
      commitNoticeAfter: Math.min(COMMIT_NOTICE_MS, configuration.heartbeat_ms / 2),
      ...(configuration.sleep_after_ms > 0 ? { quiesceAfter: configuration.sleep_after_ms } : {}),
    },
    limits: {
      entryBytes: COMMAND_BYTES_MAX,
      messageBytes: 2 * MEBIBYTE,
      inFlightMessages: 64,
      inFlightBytes: 4 * MEBIBYTE,
      uncommittedBytes: 32 * MEBIBYTE,
      committedBytes: 4 * MEBIBYTE,
    },
    now,
    random: Math.random,
    sizeOf: bytesOf,
    preVote: true,
    checkQuorum: true,
    mayLag: (peer) =>
      configuration.log_tail_entries >= LAGGING_TAIL_ENTRIES_MIN &&
      sharesThread(configuration.cluster_id, nameOf(peer)),
    isCongested: options.isCongested,
    // The platform starts an instance for any event, also for one that must not wake the group.
    startQuiesced: configuration.sleep_after_ms > 0,
  });
}

/** Translates a refusal of the core into the answer for the router. The command had no effect. */
export function declinedBy(refusal: Refusal, notLeader: Declined): Declined {
  const retry_after_ms = 1000;
  switch (refusal.type) {
    case "not-leader":
    case "transferring":
      return notLeader;
    case "overloaded":
      return {
        type: "unavailable",
        code: "overloaded",
        detail: "too many writes are waiting to be committed",
        retry_after_ms,
      };
    case "too-large":
      return {
        type: "unavailable",
        code: "too-large",
        detail: `the command exceeds ${COMMAND_BYTES_MAX} bytes`,
        retry_after_ms,
      };
    default:
      return {
        type: "unavailable",
        code: "no-leader",
        detail: `the leader cannot commit now: ${refusal.type}`,
        retry_after_ms,
      };
  }
}

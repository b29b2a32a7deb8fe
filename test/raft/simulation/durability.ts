/** Checks that votes, vote requests and acknowledgements are durable when they are sent. */
import type { Message } from "../../../src/raft/index.ts";
import type { Host } from "./host.ts";
import type { Command } from "./state-machine.ts";
import { Violation } from "./violation.ts";

/**
 * Throws unless the state that `message` promises is durable. Call it when the message is sent.
 *
 * @param exact Whether the disk is unchanged since the message was created. If not, we skip the check of the
 *   log's length, because a later leader may have truncated it.
 */
export function checkDurable(host: Host, message: Message<Command>, exact: boolean): void {
  const { hardState, lastIndex } = host.disk.durable;
  let kept = true;
  switch (message.type) {
    case "vote-response":
      kept = !message.granted || votedFor(message.to, message.term);
      break;
    case "vote-request":
      kept =
        votedFor(message.from, message.term) && (hasLeader(message.term) || reaches(message.lastLog.index));
      break;
    case "append-response":
      kept = message.outcome.type !== "matched" || isOver(message.term) || reaches(message.outcome.through);
      break;
    default:
      return;
  }
  if (kept) return;
  throw new Violation(
    "votes and acknowledgements are durable when they are sent",
    `${host.id} sends ${JSON.stringify(message)} with ${JSON.stringify(hardState)} and ${lastIndex} entries on disk`,
    [host.id],
  );

  function reaches(index: number): boolean {
    return !exact || lastIndex >= index;
  }

  function isOver(term: number): boolean {
    return hardState.term > term;
  }

  /**
   * Whether another replica has won `term`, or a later term has started. If so, the new leader may have
   * overwritten entries that the vote request refers to, in the same write as the vote. That's harmless,
   * because this replica can no longer win that election.
   */
  function hasLeader(term: number): boolean {
    const { leader } = hardState;
    return isOver(term) || (hardState.term === term && leader !== undefined && leader !== host.id);
  }

  function votedFor(candidate: string, term: number): boolean {
    return isOver(term) || (hardState.term === term && hardState.vote === candidate);
  }
}

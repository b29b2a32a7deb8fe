/**
 * Finalizes an upgrade by switching to a state machine version that the previous release doesn't support. The
 * cluster can't be rolled back afterward.
 *
 * A member that doesn't support the new version would halt at the next entry, so the leader first asks every
 * member. It can't rely on earlier responses, because a member may have been rolled back since.
 */

import { idOf, nameOf } from "../../protocol/replica-id.ts";
import type { ChangeRefused } from "../../protocol/rpc.ts";
import { commandOf, RULES_VERSION, type StateMachine } from "../../state-machine/index.ts";
import type { Introduction } from "../bootstrap.ts";
import type { ProposalQueue } from "../consensus/proposal-queue.ts";
import { type ChangeResponse, refused } from "./leadership-transfer.ts";

export interface FinalizeOptions {
  readonly stateMachine: () => StateMachine;
  readonly proposals: ProposalQueue;
  /** The Raft identities of the other voters and learners. They do not change during the call. */
  readonly others: readonly string[];
  /** Fetches a member's identity and version. Resolves to undefined if it doesn't respond. */
  readonly introductionOf: (member: string) => Promise<Introduction | undefined>;
}

/** Returns an error if the replica's release doesn't support state machine version `rules`. */
export function checkRulesSupported(
  { name, rules: known = 1 }: Introduction,
  rules: number,
): ChangeRefused | undefined {
  if (known >= rules) return undefined;
  const detail = `${name} runs an older release, which supports state machine version ${known} but not ${rules}: upgrade it, and try again`;
  return refused("upgrade-pending", detail);
}

function checkMember(member: string, introduction: Introduction | undefined): ChangeRefused | undefined {
  const name = nameOf(member);
  if (introduction === undefined) {
    const detail = `${name} is not responding to the leader, and every replica must confirm the upgrade: start it, or replace or remove it if it is lost`;
    return refused("replica-unreachable", detail);
  }
  if (idOf(introduction) === member) return checkRulesSupported(introduction, RULES_VERSION);
  return refused("upgrade-pending", `${name} has lost its storage: finish replacing it, and try again`);
}

/**
 * Checks every member, and then commits the new version. The caller must have confirmed that this replica is
 * the leader and has applied all committed entries.
 */
export async function finalize({
  stateMachine,
  proposals,
  others,
  introductionOf,
}: FinalizeOptions): Promise<ChangeResponse> {
  const finalized = { type: "finalized", rules: RULES_VERSION } as const;
  if (stateMachine().rules >= RULES_VERSION) return finalized;
  const responses = await Promise.all(others.map(async (id) => checkMember(id, await introductionOf(id))));
  const errors = responses.filter((response) => response !== undefined);
  const [first] = errors;
  if (first !== undefined) return { ...first, detail: errors.map(({ detail }) => detail).join("; ") };
  const command = { ...commandOf({ type: "adopt-rules" }, crypto.randomUUID()), v: RULES_VERSION };
  const response = await proposals.propose(command);
  if (response.type === "appended") throw new Error("a response was sent before the entry was applied");
  return response.type === "applied" ? finalized : response;
}

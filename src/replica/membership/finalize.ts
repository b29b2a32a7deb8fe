/**
 * Finalizes an upgrade: the leader starts rules that the previous release lacks, after which the cluster cannot go back.
 *
 * A member without these rules would stop at the next entry, so the leader asks every member now. What it has heard before may be from
 * before a rollback of that member.
 */

import { idOf, nameOf } from "../../protocol/replica-id.ts";
import type { ChangeRefused } from "../../protocol/rpc.ts";
import { commandOf, RULES_VERSION, type StateMachine } from "../../state-machine/index.ts";
import type { Introduction } from "../bootstrap.ts";
import type { ProposalQueue } from "../consensus/proposal-queue.ts";
import { type ChangeAnswer, refused } from "./leadership-transfer.ts";

export interface FinalizeOptions {
  readonly stateMachine: () => StateMachine;
  readonly proposals: ProposalQueue;
  /** The Raft identities of the other voters and learners. They do not change during the call. */
  readonly others: readonly string[];
  /** Undefined if the member does not answer. */
  readonly introductionOf: (member: string) => Promise<Introduction | undefined>;
}

/** Why a replica must not be in a cluster with these rules; undefined if it may. */
export function lackOfRules(
  { name, rules: known = 1 }: Introduction,
  rules: number,
): ChangeRefused | undefined {
  if (known >= rules) return undefined;
  const detail = `${name} runs an older release, which supports state machine version ${known} but not ${rules}: upgrade it, and try again`;
  return refused("upgrade-pending", detail);
}

function objectionOf(member: string, introduction: Introduction | undefined): ChangeRefused | undefined {
  const name = nameOf(member);
  if (introduction === undefined) {
    const detail = `${name} is not responding to the leader, and every replica must confirm the upgrade: start it, or replace or remove it if it is lost`;
    return refused("replica-unreachable", detail);
  }
  if (idOf(introduction) === member) return lackOfRules(introduction, RULES_VERSION);
  return refused("upgrade-pending", `${name} has lost its storage: finish replacing it, and try again`);
}

/** The caller has confirmed that this replica leads, and has applied all committed entries. */
export async function finalize({
  stateMachine,
  proposals,
  others,
  introductionOf,
}: FinalizeOptions): Promise<ChangeAnswer> {
  const finalized = { type: "finalized", rules: RULES_VERSION } as const;
  if (stateMachine().rules >= RULES_VERSION) return finalized;
  const answers = await Promise.all(others.map(async (id) => objectionOf(id, await introductionOf(id))));
  const objections = answers.filter((answer) => answer !== undefined);
  const [first] = objections;
  if (first !== undefined) return { ...first, detail: objections.map(({ detail }) => detail).join("; ") };
  const command = { ...commandOf({ type: "adopt-rules" }, crypto.randomUUID()), v: RULES_VERSION };
  const answer = await proposals.propose(command);
  if (answer.type === "appended") throw new Error("a response was sent before the entry was applied");
  return answer.type === "applied" ? finalized : answer;
}

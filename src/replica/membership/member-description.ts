/** What the group records about a replica before it becomes a member: its region and its address. */

import type { Declined, ReplicaName } from "../../protocol/rpc.ts";
import type { CommandBody } from "../../state-machine/commands.ts";
import { firstVersion, type StateMachine } from "../../state-machine/index.ts";
import type { ProposalQueue } from "../consensus/proposal-queue.ts";

interface Description {
  readonly node_id: ReplicaName;
  readonly location_hint?: string | undefined;
  readonly address: string | undefined;
}

/** Where the last replica of this name was. */
export function lastAddressOf(machine: StateMachine, node_id: ReplicaName): string | undefined {
  const last = machine.members().findLast((member) => member.node_id === node_id);
  return last && machine.address(last.replica_id);
}

/** Records what is new. Returns why it could not. */
export async function describeMember(
  {
    stateMachine,
    proposals,
  }: { readonly stateMachine: () => StateMachine; readonly proposals: ProposalQueue },
  replica_id: string,
  { node_id, location_hint, address }: Description,
): Promise<Declined | undefined> {
  const commands: CommandBody[] = [];
  if (location_hint !== undefined && stateMachine().location(node_id) !== location_hint)
    commands.push({ type: "describe-member", node_id, location_hint });
  if (address !== undefined && stateMachine().address(replica_id) !== address)
    commands.push({ type: "put-address", replica_id, address });
  for (const body of commands) {
    const command = { ...body, v: firstVersion(body.type), id: crypto.randomUUID() };
    const described = await proposals.propose(command);
    if (described.type === "appended") throw new Error("an answer was given before the entry was applied");
    if (described.type !== "applied") return described;
  }
  return undefined;
}

/**
 * Tracks cluster membership from the Raft configurations in the log. Records of removed replicas are
 * retained, because IDs are never reused.
 */

import type { DescribeMember, EntryPosition, PutAddress } from "../commands.ts";
import type { Outcome } from "../outcomes.ts";
import type { Records } from "../record-store.ts";
import type { AddressRecord, MemberRecord } from "../records.ts";
import { RULE } from "../rules.ts";
import type { State } from "../state/state.ts";

/** A member of a configuration. */
export interface MemberRole {
  /** A unique ID that is never reused. A replica that loses its storage gets a new one. */
  readonly replica_id: string;
  readonly node_id: string;
  readonly role: "voter" | "learner";
}

/** A difference between two configurations. */
export interface MemberChange {
  readonly type: "joined" | "promoted" | "demoted" | "removed";
  readonly node_id: string;
  readonly replica_id: string;
}

export class MemberRegistry {
  readonly #state: State;
  readonly #members = new Map<string, MemberRecord>();
  readonly #addresses: Map<string, AddressRecord>;
  /** Log index of the newest configuration. */
  #index = -1;

  constructor(state: State, records: Records) {
    this.#state = state;
    this.#addresses = new Map(records.live("addresses"));
    for (const [replicaId, record] of records.live("members")) {
      this.#members.set(replicaId, record);
      this.#index = Math.max(this.#index, record.log_index);
    }
  }

  get(replicaId: string): MemberRecord | undefined {
    return this.#members.get(replicaId);
  }

  /** Current and former members, in no particular order. */
  all(): readonly MemberRecord[] {
    return [...this.#members.values()];
  }

  /**
   * Returns the replica with this name that most recently joined, changed its role or was removed. If one
   * configuration changed several, we prefer a current member, and then the one with the newer address.
   */
  latest(nodeId: string): MemberRecord | undefined {
    const isCurrent = ({ role }: MemberRecord): number => Number(role !== "removed");
    const addressIndex = ({ replica_id }: MemberRecord): number =>
      this.#addresses.get(replica_id)?.log_index ?? -1;
    return this.all()
      .filter(({ node_id }) => node_id === nodeId)
      .sort(
        (a, b) =>
          a.log_index - b.log_index || isCurrent(a) - isCurrent(b) || addressIndex(a) - addressIndex(b),
      )
      .at(-1);
  }

  /** Log index of the newest configuration; -1 before the first. */
  get index(): number {
    return this.#index;
  }

  /**
   * Applies the configuration at log index `index`, which is 0 for the initial one. Does nothing if that
   * index has already been applied.
   */
  configure(members: readonly MemberRole[], index: number): readonly MemberChange[] {
    if (index <= this.#index) return [];
    this.#index = index;
    const changes: MemberChange[] = [];
    const listed = new Set(members.map(({ replica_id }) => replica_id));
    for (const { replica_id, node_id, role } of members) {
      const before = this.#members.get(replica_id);
      if (before?.role === role) continue;
      this.#put({ v: 1, replica_id, node_id, role, log_index: index });
      const type = before === undefined ? "joined" : role === "voter" ? "promoted" : "demoted";
      if (type === "joined" || (type === "promoted" && this.#state.rules >= RULE.memberEvents))
        this.#state.emit({ name: `member.${type}`, body: { node_id } });
      changes.push({ type, node_id, replica_id });
    }
    for (const record of this.#members.values()) {
      const { replica_id, node_id } = record;
      if (listed.has(replica_id) || record.role === "removed") continue;
      this.#put({ ...record, role: "removed", log_index: index });
      changes.push({ type: "removed", node_id, replica_id });
      // Don't emit a removal event for a replaced replica, because its replacement has the same name.
      if (this.#state.rules >= RULE.memberEvents && members.some((member) => member.node_id === node_id))
        continue;
      this.#state.emit({ name: "member.removed", body: { node_id } });
    }
    return changes;
  }

  describe({ node_id, location_hint }: DescribeMember): Outcome {
    this.#state.put("locations", node_id, { v: 1, node_id, location_hint });
    return { type: "done" };
  }

  /** Returns the location hint that was given when the replica was added. */
  location(nodeId: string): string | undefined {
    return this.#state.get("locations", nodeId)?.location_hint;
  }

  putAddress({ replica_id, address }: PutAddress, { index }: EntryPosition): Outcome {
    const record: AddressRecord = { v: 1, replica_id, address, log_index: index };
    this.#addresses.set(replica_id, record);
    this.#state.put("addresses", replica_id, record);
    return { type: "done" };
  }

  /** Returns the replica's recorded address, or undefined if it uses the configured default. */
  address(replicaId: string): string | undefined {
    return this.#addresses.get(replicaId)?.address;
  }

  /** The log index of the latest membership or address change. */
  get changedIndex(): number {
    return Math.max(this.#index, ...Array.from(this.#addresses.values(), ({ log_index }) => log_index));
  }

  #put(record: MemberRecord): void {
    this.#members.set(record.replica_id, record);
    this.#state.put("members", record.replica_id, record);
  }
}

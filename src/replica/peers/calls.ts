/**
 * The calls of one replica to another. {@link PeerCalls} is the contract: callers and handlers are both checked against it.
 * Requests and responses carry a version, because replicas of two versions talk to each other during a deployment.
 */

import type { Probe, StoreFinding } from "../../files/same-store.ts";
import type { PeerAnswer, PeerBody, PeerRefusal } from "../../protocol/codec.ts";
import type { Term } from "../../raft/index.ts";
import type { Founding, Introduction } from "../bootstrap.ts";
import type { Grant } from "../consensus/read-index.ts";
import type { TransferAnswer, TransferRequest } from "../snapshot/snapshot-sender.ts";

export interface PeerCalls {
  /** Raft messages. */
  readonly "/peer": { readonly request: PeerBody; readonly response: PeerAnswer };
  readonly "/peer/ephemeral": { readonly request: PeerBody; readonly response: PeerAnswer };
  /** An index that makes a read linearizable, from the leader. */
  readonly "/peer/read-index": {
    /** With the sender's term after the read had begun, and its commit index; absent in requests of older code. */
    readonly request: PeerBody & { readonly term?: Term; readonly commit?: number };
    readonly response: Grant | PeerRefusal;
  };
  /** Wakes an idle group, or probes a silent leader. The answer says whether this replica leads, or is about to campaign. */
  readonly "/peer/rouse": {
    /** With `sleeps_at` it wakes nobody, and `sleeps` says whether this replica is quiescent there. Older code wakes. */
    readonly request: PeerBody & { readonly sleeps_at?: { readonly term: Term; readonly index: number } };
    readonly response:
      | { readonly v: number; readonly roused: boolean; readonly sleeps?: boolean }
      | PeerRefusal;
  };
  /** Writes a checkpoint. */
  readonly "/peer/checkpoint": {
    readonly request: PeerBody;
    readonly response: { readonly v: number } | PeerRefusal;
  };
  /** Part of a snapshot. */
  readonly "/peer/transfer": {
    readonly request: PeerBody & { readonly request: TransferRequest };
    readonly response: { readonly v: number; readonly answer: TransferAnswer } | PeerRefusal;
  };
  /** Who a replica is, whether it takes part in the group or not. */
  readonly "/peer/hello": {
    /** With `probe`, it also looks for that in its file store. Releases up to 0.7.0 ignore the field. */
    readonly request: { readonly probe?: Probe };
    readonly response: Introduction & { readonly file_store?: StoreFinding };
  };
  /** The group was founded, or the replica that is told has lost its storage. */
  readonly "/peer/found": { readonly request: FoundingMessage; readonly response: { readonly v: number } };
  readonly "/peer/member": { readonly request: MemberCommand; readonly response: MemberCommandAnswer };
}

/** A founding, as it is sent. */
export interface FoundingMessage extends Founding {
  /** The incarnation under which the group knows the receiver. */
  readonly known_as?: string;
}

export interface MemberCommand {
  readonly v: number;
  readonly founding: Founding;
  /** The incarnation for which the command is meant. */
  readonly incarnation: string;
  readonly action: "join" | "retire" | "resume" | "leave";
}

export type MemberCommandAnswer =
  | {
      readonly v: number;
      readonly type: "done";
      /** The number of clients' requests that the replica still works on. */
      readonly in_flight: number;
    }
  | { readonly v: number; readonly type: "mismatch"; readonly detail: string };

/**
 * The RPC interface between replicas. Both callers and handlers are type-checked against {@link PeerCalls}.
 * Requests and responses carry a version, because different releases talk to each other during a deployment.
 */

import type { Probe, StoreFinding } from "../../files/same-store.ts";
import type { PeerBody, PeerRefusal, PeerResponse } from "../../protocol/codec.ts";
import type { Term } from "../../raft/index.ts";
import type { Founding, Introduction } from "../bootstrap.ts";
import type { Grant } from "../consensus/read-index.ts";
import type { TransferRequest, TransferResponse } from "../snapshot/snapshot-sender.ts";

export interface PeerCalls {
  /** Exchanges Raft messages. */
  readonly "/peer": { readonly request: PeerBody; readonly response: PeerResponse };
  readonly "/peer/ephemeral": { readonly request: PeerBody; readonly response: PeerResponse };
  /** Asks the leader for the index that a linearizable read must wait for. */
  readonly "/peer/read-index": {
    /** `term` and `commit` are the sender's values from after the read started. */
    readonly request: PeerBody & { readonly term?: Term; readonly commit?: number };
    readonly response: Grant | PeerRefusal;
  };
  /**
   * Wakes an idle cluster, or probes a leader that has gone quiet. `roused` is true if the replica is the
   * leader or is campaigning.
   */
  readonly "/peer/rouse": {
    /**
     * If `sleeps_at` is set, the replica stays asleep and just reports in `sleeps` whether it is idle at that
     * position.
     */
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
  /** Downloads part of a snapshot. */
  readonly "/peer/transfer": {
    readonly request: PeerBody & { readonly request: TransferRequest };
    readonly response: { readonly v: number; readonly answer: TransferResponse } | PeerRefusal;
  };
  /** Returns the replica's identity, whether or not it belongs to a cluster. */
  readonly "/peer/hello": {
    /** If `probe` is set, the replica also looks for that object in its file store. */
    readonly request: { readonly probe?: Probe };
    readonly response: Introduction & { readonly file_store?: StoreFinding };
  };
  /**
   * Delivers the founding record, from which the receiver learns that the cluster was bootstrapped, or that
   * it has lost its storage.
   */
  readonly "/peer/found": { readonly request: FoundingMessage; readonly response: { readonly v: number } };
  readonly "/peer/member": { readonly request: MemberCommand; readonly response: MemberCommandResponse };
}

/** The founding record as it is sent to another replica. */
export interface FoundingMessage extends Founding {
  /** The receiver's incarnation according to the cluster's membership. */
  readonly known_as?: string;
}

export interface MemberCommand {
  readonly v: number;
  readonly founding: Founding;
  /** The intended recipient's incarnation. */
  readonly incarnation: string;
  readonly action: "join" | "retire" | "resume" | "leave";
}

export type MemberCommandResponse =
  | {
      readonly v: number;
      readonly type: "done";
      /** The number of client requests that the replica is still processing. */
      readonly in_flight: number;
    }
  | { readonly v: number; readonly type: "mismatch"; readonly detail: string };

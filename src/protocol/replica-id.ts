/**
 * Helpers for Raft IDs, which have the form `name.incarnation`. A replica that loses its storage keeps its
 * name but gets a new incarnation, and therefore a new ID.
 */
import type { ReplicaName } from "./rpc.ts";

/** Builds a member's Raft ID. */
export function idOf({ name, incarnation }: { readonly name: string; readonly incarnation: string }): string {
  return `${name}.${incarnation}`;
}

/** Extracts the replica name from a Raft ID. */
export function nameOf(id: string): ReplicaName {
  const dot = id.lastIndexOf(".");
  return dot < 0 ? id : id.slice(0, dot);
}

export function incarnationOf(id: string): string {
  return id.slice(id.lastIndexOf(".") + 1);
}

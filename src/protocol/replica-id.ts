/** A replica has a name, and a Raft identity made of name and incarnation. After it loses its storage, only the name stays. */
import type { ReplicaName } from "./rpc.ts";

/** The Raft identity of a member. */
export function idOf({ name, incarnation }: { readonly name: string; readonly incarnation: string }): string {
  return `${name}.${incarnation}`;
}

/** The name in a Raft identity. */
export function nameOf(id: string): ReplicaName {
  const dot = id.lastIndexOf(".");
  return dot < 0 ? id : id.slice(0, dot);
}

export function incarnationOf(id: string): string {
  return id.slice(id.lastIndexOf(".") + 1);
}

/**
 * Tracks which replicas run in this isolate and therefore share a thread, as in a local cluster. In that
 * case, sending entries to all followers simultaneously would slow down commits, because they would all write
 * before the leader could process the first response.
 */
import type { ReplicaName } from "../../protocol/rpc.ts";

/** The Durable Objects in this isolate, as `<cluster ID>/<replica name>`. */
const objects = new Set<string>();

export function registerObject(name: string): void {
  objects.add(name);
}

export function sharesThread(clusterId: string, replica: ReplicaName): boolean {
  return objects.has(`${clusterId}/${replica}`);
}

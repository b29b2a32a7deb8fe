/**
 * Creates a Raft core backed by SQLite, without the replica's engine, for testing the queues that feed it.
 */
import { parseConfiguration } from "../../src/config/configuration.ts";
import type { Raft } from "../../src/raft/index.ts";
import { startCore } from "../../src/replica/consensus/raft-node.ts";
import { Store } from "../../src/replica/storage/store.ts";
import type { Command } from "../../src/state-machine/commands.ts";
import { Disk, storageOn } from "./platform.ts";

/** Starts the core of a single-replica group, without electing it. */
export function createCore(): { readonly raft: Raft<Command>; readonly store: Store } {
  const store = new Store(storageOn(new Disk()));
  const configuration = parseConfiguration({ CLUSTER_ID: "troika", REPLICAS: "3" });
  const founded = { type: "stable", voters: ["a"], learners: [] } as const;
  return {
    raft: startCore({
      id: "a",
      store,
      founded,
      configuration,
      now: 0,
      heartbeatInterval: () => configuration.heartbeat_ms,
      isCongested: () => false,
    }),
    store,
  };
}

export function createLeaderCore(): { readonly raft: Raft<Command>; readonly store: Store } {
  const core = createCore();
  const { raft, store } = core;
  raft.campaign();
  for (let ready = raft.takeReady(); ready; ready = raft.takeReady()) {
    if (ready.persist) store.write(ready.persist);
    raft.advance({ persisted: ready.sequence });
  }
  if (raft.status.role !== "leader") throw new Error(`the core is a ${raft.status.role}`);
  return core;
}

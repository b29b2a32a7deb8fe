/**
 * Handles a host that has accidentally bootstrapped a second cluster. That happens if it starts without its
 * storage or marker file, and its configuration lists no other hosts. The host finds out when the original
 * cluster's leader calls it, and then stops permanently.
 *
 * Two conditions keep us from stopping the wrong cluster. The caller must be a leader, because a leader has
 * had a quorum, whereas a follower could be left over from an abandoned cluster. And this replica must never
 * have had peers, because adding peers would show that an operator means to use this cluster.
 */
import type { Configuration } from "../config/configuration.ts";
import type { PeerBody } from "../protocol/codec.ts";
import type { Unavailable } from "../protocol/rpc.ts";
import type { Founding } from "./bootstrap.ts";
import { StoredExport } from "./recovery/stored-export.ts";
import type { Store } from "./storage/store.ts";

export function isFromLeader({ messages }: PeerBody): boolean {
  return messages.some(({ type }) => type === "heartbeat" || type === "append-request");
}

/**
 * A second cluster that has been stopped. It runs no engine, so scheduled jobs can't delete anything, and all
 * its data is in its last checkpoint.
 */
export class SecondCluster {
  readonly declined: Unavailable;
  readonly #export: StoredExport;

  /**
   * Loads the stopped cluster from storage. Returns undefined unless this replica was stopped for
   * bootstrapping a second cluster.
   */
  static in(store: Store, configuration: Configuration): SecondCluster | undefined {
    const stop = store.state("second_cluster");
    const founding = stop && store.state("founding");
    return stop && founding && new SecondCluster(store, configuration, founding, stop.leader);
  }

  private constructor(store: Store, configuration: Configuration, founding: Founding, leader: string) {
    this.#export = new StoredExport(store, configuration, founding);
    const detail =
      `this host started without its storage and bootstrapped a second cluster, which has stopped because ${leader} leads the original one. ` +
      "Save its tasks with `troika export --stale`, and replace the host: see docs/disaster.md#a-second-cluster";
    this.declined = { type: "unavailable", code: "storage-lost", detail, retry_after_ms: 1_000 };
  }

  /** Serves stale exports, and declines all other calls from the router. */
  answer(path: string, text: string): Response | Unavailable {
    return this.#export.answer(path, text) ?? this.declined;
  }
}

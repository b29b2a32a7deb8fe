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
import { idOf } from "../protocol/replica-id.ts";
import type { ReplicaStreams, Unavailable } from "../protocol/rpc.ts";
import type { Founding } from "./bootstrap.ts";
import { Applier } from "./consensus/apply.ts";
import { recordLimits } from "./limits.ts";
import type { Store } from "./storage/store.ts";
import { type ExportSource, streamExport } from "./streamed-responses.ts";

export function isFromLeader({ messages }: PeerBody): boolean {
  return messages.some(({ type }) => type === "heartbeat" || type === "append-request");
}

/**
 * A second cluster that has been stopped. It runs no engine, so scheduled jobs can't delete anything, and all
 * its data is in its last checkpoint.
 */
export class SecondCluster {
  readonly declined: Unavailable;
  readonly #store: Store;
  readonly #configuration: Configuration;
  readonly #founding: Founding;
  #source: ExportSource | undefined;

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
    this.#store = store;
    this.#configuration = configuration;
    this.#founding = founding;
    const detail =
      `this host started without its storage and bootstrapped a second cluster, which has stopped because ${leader} leads the original one. ` +
      "Save its tasks with `troika export --stale`, and replace the host: see docs/disaster.md#a-second-cluster";
    this.declined = { type: "unavailable", code: "storage-lost", detail, retry_after_ms: 1_000 };
  }

  /** Serves stale exports, and declines all other calls from the router. */
  answer(path: string, text: string): Response | Unavailable {
    if (path !== "/export") return this.declined;
    const { consistency, export_id }: ReplicaStreams["/export"]["request"] = JSON.parse(text);
    if (consistency !== "stale") return this.declined;
    this.#source ??= this.#openCheckpoint();
    const exported = streamExport(this.#source, this.#founding.cluster_id, export_id);
    exported.headers.set("x-founding-id", this.#founding.founding_id);
    return exported;
  }

  #openCheckpoint(): ExportSource {
    const store = this.#store;
    const { stateMachine, index } = new Applier(store, {
      voters: this.#founding.members.map(idOf),
      learners: [],
    });
    const { database_bytes } = recordLimits(this.#configuration);
    const overflowOf = (exportId: string) => store.overflowOf(exportId, database_bytes);
    return { stateMachine, appliedIndex: index, closed: false, overflowOf };
  }
}

/**
 * A host that starts without storage and marker, from files that name no other host, founds a second cluster. It finds that out when
 * the leader of the first cluster calls, and then stops for good.
 *
 * Only a leader is evidence, because it has had a majority. A follower may be the remainder of a cluster that was given up. And only
 * a replica that has never had peers stops, because no operator has built on it.
 */
import type { Configuration } from "../config/configuration.ts";
import type { PeerBody } from "../protocol/codec.ts";
import { idOf } from "../protocol/replica-id.ts";
import type { ReplicaStreams, Unavailable } from "../protocol/rpc.ts";
import type { Founding } from "./bootstrap.ts";
import { Applier } from "./consensus/apply.ts";
import { recordLimits } from "./limits.ts";
import type { Store } from "./storage/store.ts";
import { type ExportSource, streamExport } from "./streamed-answers.ts";

export function isFromLeader({ messages }: PeerBody): boolean {
  return messages.some(({ type }) => type === "heartbeat" || type === "append-request");
}

/** A second cluster that has stopped. It runs no engine, so no timed job deletes anything. Its checkpoint has all its data. */
export class SecondCluster {
  readonly declined: Unavailable;
  readonly #store: Store;
  readonly #configuration: Configuration;
  readonly #founding: Founding;
  #source: ExportSource | undefined;

  /** Undefined unless this replica has stopped. */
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

  /** Declines every call of the router except a stale export. */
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
    const overflowOf = (export_id: string) => store.overflowOf(export_id, database_bytes);
    return { stateMachine, appliedIndex: index, closed: false, overflowOf };
  }
}

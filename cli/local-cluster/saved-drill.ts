/**
 * Recognizes a drill from an earlier run that keeps a local cluster from reaching a quorum. Replicas store
 * their injected faults, so waiting or restarting wouldn't help.
 */
import type { Overview, ReplicaOverview } from "../../src/api/overview.ts";
import { shellWord } from "../../src/util/shell.ts";
import { suggestedCommand } from "../connection/suggested-command.ts";
import { type Layout, routerUrl } from "./layout.ts";

/** How long a cluster may take to elect a leader over slow or lossy links before we blame them. */
export const DEGRADED_GRACE_MS = 5_000;

export interface SavedFault {
  readonly replica: string;
  readonly kind: "stopped" | "cut off" | "slowed down";
}

function kindOf(replica: ReplicaOverview, quorum: number): SavedFault["kind"] | undefined {
  if (!("role" in replica)) return replica.problem === "replica-stopped" ? "stopped" : undefined;
  // A sole voter doesn't need its links.
  if (replica.fault === undefined || quorum === 1) return undefined;
  const { isolated, delay_ms, drop_rate } = replica.fault;
  if (isolated || drop_rate === 1) return "cut off";
  return delay_ms > 0 || drop_rate > 0 ? "slowed down" : undefined;
}

/**
 * Returns the faults that leave too few voters for a quorum, or none if the cluster can still reach one.
 * @param waitedMs How long the cluster has been responding without becoming ready.
 */
export function blockingFaults(
  { replicas, quorum = Math.floor(replicas.length / 2) + 1 }: Pick<Overview, "replicas" | "quorum">,
  waitedMs: number,
): readonly SavedFault[] {
  const voters = replicas.filter((replica) => !("role" in replica && replica.role === "learner"));
  const faults = voters.flatMap((replica) => {
    const kind = kindOf(replica, quorum);
    const isHarmless = kind === undefined || (kind === "slowed down" && waitedMs < DEGRADED_GRACE_MS);
    return isHarmless ? [] : { replica: replica.node_id, kind };
  });
  return voters.length - faults.length < quorum ? faults : [];
}

export interface DrillAdvice {
  readonly cause: string;
  /** The commands that end the drill, one on each line. */
  readonly commands: string;
}

/** @param state The state directory, unless it is the default. */
export function drillAdvice(
  faults: readonly SavedFault[],
  layout: Layout,
  state: string | undefined,
  certificateFile: string | undefined,
): DrillAdvice {
  const curl = certificateFile === undefined ? "curl" : `curl --cacert ${shellWord(certificateFile)}`;
  const commands = faults.map(({ replica, kind }) => {
    // `troika start` knows only the replicas that have a port, and no command heals a link.
    if (kind === "stopped" && layout.members.some(({ name }) => name === replica))
      return suggestedCommand(`start ${replica}`, { state });
    const body = JSON.stringify({ action: kind === "stopped" ? "start" : "heal" });
    return `${curl} ${shellWord(`${routerUrl(layout)}/api/v1/faults/${replica}`)} -d '${body}'`;
  });
  const effects = faults.map(({ replica, kind }) => `${replica} is ${kind}`);
  return {
    cause: `a drill from an earlier run is still in effect: ${new Intl.ListFormat("en").format(effects)}`,
    commands: commands.join("\n"),
  };
}

/** Starts single-process or three-process clusters whose leader can be made to fail on demand. */
import { eventually } from "../test/cluster/harness.ts";
import { ClusterController } from "../test/support/cluster-controller.ts";
import { type Host, startHosts } from "../test/support/hosts.ts";
import { linksMissing } from "../test/support/links.ts";
import { PRODUCT_TIMING } from "../test/support/timing.ts";
import { startWorkerd } from "../test/support/workerd.ts";

export interface Failure {
  /** When the failure began, according to `performance.now()`. */
  readonly since: number;
  /** The replica that failed. Omitted if all of them did. */
  readonly replica?: string;
  cure(): Promise<void> | void;
}

export interface FailingCluster {
  readonly group: ClusterController;
  readonly kinds: readonly string[];
  /** Returns the URL of the router that runs in the same process as a replica. */
  routerOf(replica: string): string;
  /**
   * Makes the leader fail. In a multi-process cluster, `before` runs after the victim is chosen and before it
   * fails.
   */
  fail(kind: string, before?: () => Promise<void>): Promise<Failure>;
  close(): Promise<void>;
}

function unknown(kind: string): never {
  throw new Error(`there is no failure of the kind ${kind}`);
}

/**
 * Starts a single-process cluster. Replicas are stopped, isolated and reset through the fault API, and `kill`
 * takes down all of them.
 */
export async function oneProcess(): Promise<FailingCluster> {
  const workerd = await startWorkerd({ ...PRODUCT_TIMING, LOCAL_PORT_BASE: "8090", BENCH: "on" });
  const group = new ClusterController(workerd.url);
  return {
    group,
    kinds: ["stop", "isolate", "reset", "kill"],
    routerOf: () => workerd.url,
    async fail(kind) {
      if (kind === "kill") {
        await workerd.kill();
        const since = performance.now();
        await workerd.start();
        return { since, cure() {} };
      }
      const victim = await group.leader();
      const asked = performance.now();
      if (kind !== "stop" && kind !== "isolate" && kind !== "reset") unknown(kind);
      await group.fault(victim, { action: kind });
      if (kind === "reset") return { since: asked, replica: victim, cure() {} };
      const action = kind === "stop" ? "start" : "heal";
      return { since: performance.now(), replica: victim, cure: () => group.fault(victim, { action }) };
    },
    close: () => workerd.close(),
  };
}

/**
 * Starts a three-process cluster whose leader can be killed, frozen, partitioned or made to lose its storage.
 */
export async function threeProcesses(): Promise<FailingCluster> {
  const missing = linksMissing();
  if (missing !== undefined) console.log(`links are not cut: ${missing}`);
  const cluster = await startHosts({
    variables: { ...PRODUCT_TIMING, BENCH: "on" },
    links: missing === undefined,
  });
  const { group, hosts, links } = cluster;
  return {
    group,
    kinds: ["kill", "freeze", ...(links === undefined ? [] : ["cut"]), "lose"],
    routerOf: (replica) => hosts.get(replica)?.url ?? group.url,
    async fail(kind, before) {
      let victim: Host;
      // On a busy machine, the leader may change while `before` runs. If it does, choose the victim again.
      do {
        victim = await cluster.victim();
        await before?.();
      } while (before !== undefined && (await group.leader()) !== victim.settings.replica);
      const { replica } = victim.settings;
      if (kind === "freeze") {
        victim.freeze();
        return { since: performance.now(), replica, cure: () => victim.thaw() };
      }
      if (kind === "cut" && links !== undefined) {
        links.cut(replica);
        return { since: performance.now(), replica, cure: () => links.restore(replica) };
      }
      if (kind !== "kill" && kind !== "lose") unknown(kind);
      await victim.kill();
      const since = performance.now();
      if (kind === "kill") return { since, replica, cure: () => victim.start() };
      await victim.loseStorage();
      await victim.start();
      return { since, replica, cure: () => replace(group, replica) };
    },
    close: () => cluster.close(),
  };
}

/** Re-adds a replica that has lost its storage, under the same name. */
async function replace({ client }: ClusterController, replica: string): Promise<void> {
  const isLost = async () => String((await client.health(replica)).reason).startsWith("storage lost");
  await eventually(`${replica} reports its loss`, isLost, 30_000);
  await client.cluster.add({ node_id: replica });
  await client.cluster.promote(replica);
}

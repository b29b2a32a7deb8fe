/** Keeps the installer from restarting a host that the quorum depends on. */
import { setTimeout as sleep } from "node:timers/promises";
import { Problem } from "../../process/problem.ts";
import type { Health } from "../../src/api/cluster.ts";
import { isVoter, type OwnHost, ownHost, ownView, POLL_INTERVAL_MS } from "./cluster-link.ts";
import type { HostFiles } from "./host-files.ts";

/** How long to let a cluster become healthy after it wakes up or another host restarts. */
const SETTLE_MS = 5_000;

/**
 * Returns the other unhealthy voters if stopping this host would cost the cluster its quorum, and otherwise
 * an empty list.
 */
async function missingVoters(host: OwnHost): Promise<readonly string[]> {
  const { link, own } = host;
  const voters = (await ownView(host))?.members.filter(isVoter) ?? [];
  if (voters.length < 2 || !voters.some(({ node_id }) => node_id === own.name)) return [];
  await link.read(own).catch(() => {});
  const healths = await Promise.all(
    voters.map(async ({ node_id: name, address, incarnation }): Promise<Health | undefined> => {
      const at = name === own.name ? own : { name, address: address ?? "" };
      const seen = await Promise.all([link.introduction(at), link.observe(at, "health")]).catch(() => {});
      return seen?.[0].incarnation === incarnation ? seen[1] : undefined;
    }),
  );
  const quorum = Math.floor(voters.length / 2) + 1;
  // Allow the restart if the cluster has already lost its quorum. It can't make things worse, and may fix the
  // problem.
  if (healths.filter((health) => health !== undefined).length < quorum) return [];
  const missing = voters.filter(
    ({ node_id }, at) => node_id !== own.name && healths[at]?.status !== "healthy",
  );
  return voters.length - 1 - missing.length >= quorum ? [] : missing.map(({ node_id }) => node_id);
}

/** Throws a {@link Problem} if restarting this host would take down a working cluster. */
export async function requireQuorumWithout(host: HostFiles): Promise<void> {
  for (const until = performance.now() + SETTLE_MS; ; await sleep(POLL_INTERVAL_MS)) {
    const missing = await missingVoters(ownHost(host));
    if (missing.length === 0) return;
    if (performance.now() > until)
      throw new Problem(
        `${missing.join(" and ")} ${missing.length === 1 ? "is" : "are"} not healthy, so the cluster would stop while this host restarts. Run \`sudo troika cluster\` to see what needs repair, or add --force to accept the outage.`,
      );
  }
}

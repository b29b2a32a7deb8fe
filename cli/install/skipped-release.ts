/** Keeps the installer from starting this release alongside one that is too old to follow it. */
import { Problem } from "../../process/problem.ts";
import { PREVIOUS_RELEASE } from "../../src/protocol/versions.ts";
import { addressees, type HostLink, ownHost, ownView, peersIn } from "./cluster-link.ts";
import type { HostFiles } from "./host-files.ts";

/**
 * Throws a {@link Problem} if a host other than `own` is running a release before the previous one. Its replica
 * would halt as soon as this host became the leader. Stopped hosts pass, because stopping them all is the way
 * to skip a release.
 */
export async function requireRecentPeers(
  link: HostLink,
  own: string,
  peers: Readonly<Record<string, string>>,
): Promise<void> {
  const others = addressees(peers).filter(({ name }) => name !== own);
  const introductions = await Promise.all(others.map((at) => link.introduction(at).catch(() => undefined)));
  const outdated = others.filter((_, nth) => {
    const introduction = introductions[nth];
    return introduction !== undefined && (introduction.rules ?? 1) < PREVIOUS_RELEASE.rules;
  });
  if (outdated.length === 0) return;
  throw new Problem(
    `${outdated.map(({ name }) => name).join(" and ")} ${outdated.length === 1 ? "runs" : "run"} a release before ${PREVIOUS_RELEASE.version}, which can't run alongside this one, so nothing was changed. To skip a release, first run \`sudo systemctl stop troika\` on every host. Then upgrade each of them, which starts it again: see docs/upgrade.md#skip-a-release.`,
  );
}

/** Checks the peers in a host's settings, and those that its replica has learned of since. */
export async function requireRecentPeersOf(host: HostFiles): Promise<void> {
  const own = ownHost(host);
  const view = await ownView(own);
  await requireRecentPeers(own.link, own.own.name, { ...host.settings.peers, ...(view && peersIn(view)) });
}

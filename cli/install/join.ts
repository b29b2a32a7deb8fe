/**
 * Adds this machine's running host to the cluster: it becomes a learner, catches up, and is promoted. Each
 * step checks the cluster first, so a rerun completes an interrupted join.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { Problem } from "../../process/problem.ts";
import type { ClusterView } from "../../src/api/members.ts";
import type { Change } from "../../src/protocol/rpc.ts";
import type { PendingJoin } from "../hosts/record.ts";
import type { Addressee } from "../server/call-host.ts";
import { pathsIn } from "../system/paths.ts";
import { warn } from "../terminal/output.ts";
import { withProgress } from "../terminal/progress.ts";
import { addressees, ClusterLink, isVoter, type Member, POLL_INTERVAL_MS, peersIn } from "./cluster-link.ts";
import { Eviction } from "./eviction.ts";
import { readHost } from "./host-files.ts";
import { HOST_UNIT } from "./host-service.ts";
import type { Machine } from "./machine.ts";
import { findSettingsMismatch, otherVoters } from "./settings-check.ts";

/**
 * How long to wait for a learner to catch up, which can mean downloading gigabytes. After that, the operator
 * should investigate and rerun the command.
 */
const CATCH_UP_MS = 10 * 60_000;
/**
 * Advice for a settings mismatch. The operator has to copy the file by hand, because rerunning the installer
 * keeps the settings from the first attempt.
 */
const REMEDY =
  "Copy /var/lib/troika/variables.json from another host to this one, and rerun the command. If `troika cluster` reports that the hosts' settings differ, fix that first.";

export interface Joined {
  readonly view: ClusterView;
  readonly is_voter: boolean;
  readonly has_replaced: boolean;
}

/** Retries `attempt` until it returns undefined. A string result is shown as the reason for waiting. */
function untilDone(name: string, attempt: () => Promise<string | undefined>): Promise<void> {
  return withProgress(`Waiting for ${name}`, async (report) => {
    for (const until = performance.now() + CATCH_UP_MS; ; await sleep(POLL_INTERVAL_MS)) {
      const reason = await attempt();
      if (reason === undefined) return;
      if (performance.now() > until)
        throw new Problem(`${name} has not caught up yet: ${reason}. Rerun the command to keep waiting.`);
      report(reason);
    }
  });
}

/**
 * Applies a membership change. Returns a message if the learner is still catching up, and throws for other
 * rejections.
 */
async function applyChange(link: ClusterLink, change: Change, own: Addressee): Promise<string | undefined> {
  const response = await link.change(change);
  if (response.type !== "change-refused") return undefined;
  if (response.code === "learner-behind") return response.detail;
  throw new Problem(`${own.name} has not joined: ${response.detail}. Fix the problem and rerun the command.`);
}

/**
 * Finds another running learner to promote together with this host. Returns undefined if there are no other
 * learners.
 */
async function partnerAmong(link: ClusterLink, learners: readonly Member[]): Promise<string | undefined> {
  for (const { node_id, address, incarnation } of learners) {
    const introduction = await link.introduction({ name: node_id, address: address ?? "" }).catch(() => {});
    if (introduction?.incarnation === incarnation) return node_id;
  }
  const [unresponsive] = learners;
  if (unresponsive === undefined) return undefined;
  throw new Problem(
    `This host remains a learner, because ${unresponsive.node_id} is not responding at ${unresponsive.address}, and a cluster of two voters would stop if either failed. Start that host or invite it again, and rerun the command.`,
  );
}

class SettingsMismatch extends Problem {}

export async function joinCluster(machine: Machine, { founding_id, replaces }: PendingJoin): Promise<Joined> {
  const directory = pathsIn(machine.root).host;
  const { settings, tls } = await readHost(directory);
  const { replica: nodeId, peers } = settings;
  const own = { name: nodeId, address: peers[nodeId] ?? "" };
  const link = new ClusterLink({ ...settings, tls }, founding_id, peers);
  const eviction = new Eviction(link, nodeId, replaces);
  const { incarnation } = await link.introduction(own);
  const ownIn = ({ members }: ClusterView) =>
    members.find((member) => member.node_id === nodeId && member.incarnation === incarnation);

  /**
   * Compares this host's settings file with every running host. That includes this one, whose running values
   * may differ from its file.
   */
  async function difference(view: ClusterView, witnesses: readonly string[]): Promise<string | undefined> {
    const hosts = addressees({ ...peersIn(view), [nodeId]: own.address });
    return findSettingsMismatch(link, hosts, witnesses, (await readHost(directory)).variables, REMEDY);
  }

  async function requireCurrentVariables(view: ClusterView): Promise<void> {
    const reason = await difference(view, otherVoters(view, nodeId));
    if (reason !== undefined) throw new SettingsMismatch(`${nodeId} has not joined, because ${reason}`);
  }

  /**
   * Tries to promote this host. Returns the reason to keep waiting, or undefined if there is nothing left to
   * do.
   */
  async function promote(view: ClusterView): Promise<string | undefined> {
    const member = ownIn(view);
    if (member === undefined)
      throw new Problem(`${nodeId} was removed or replaced while it was joining. Write a new invitation.`);
    if (isVoter(member)) return undefined;
    const learners = view.members.filter((other) => other !== member && !isVoter(other));
    const partner = view.voters === 1 ? await partnerAmong(link, learners) : undefined;
    if (view.voters === 1 && partner === undefined) return undefined;
    await eviction.check(incarnation);
    await requireCurrentVariables(view);
    const change: Change = {
      change: "promote",
      ...(partner ? { node_id: partner, with: nodeId } : { node_id: nodeId }),
    };
    const reason = partner && (await difference(view, [partner]));
    return reason ?? (await applyChange(link, change, own)) ?? "the leader has not confirmed it";
  }

  let view = await link.leaderView();
  try {
    // Check the old replica and our settings before changing the membership. `promote` repeats both checks,
    // because catching up can take minutes.
    await eviction.check(incarnation);
    const listed = ownIn(view);
    if (listed === undefined || !isVoter(listed)) await requireCurrentVariables(view);
    if (listed?.address !== own.address)
      await applyChange(link, { change: "add", node_id: nodeId, address: own.address }, own);
    // A linearizable read succeeds only once this replica has caught up.
    await untilDone(nodeId, () =>
      link.read(own).then(
        () => undefined,
        (error: Error) => error.message,
      ),
    );
    await untilDone("the promotion", async () => {
      view = await link.leaderView();
      return promote(view);
    });
  } catch (error) {
    // Stop a host that isn't a member, or is a learner with outdated settings. It would keep accepting tokens
    // that the other hosts revoke.
    const member = ownIn(await link.leaderView());
    if (member === undefined || (error instanceof SettingsMismatch && !isVoter(member))) {
      await machine.run("systemctl", "disable", "--now", HOST_UNIT);
      warn(`${HOST_UNIT} is stopped until you rerun the command`);
    }
    throw error;
  }
  return {
    view,
    is_voter: ownIn(view)?.role !== "learner",
    has_replaced: replaces.some((earlier) => earlier !== incarnation),
  };
}

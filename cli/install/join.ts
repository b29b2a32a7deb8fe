/** Makes this machine's running host a member. Each step looks at the cluster first, so that a repeat completes an interrupted join. */
import { setTimeout as sleep } from "node:timers/promises";
import { Problem } from "../../process/problem.ts";
import type { ClusterView } from "../../src/api/members.ts";
import type { Change } from "../../src/protocol/rpc.ts";
import type { PendingJoin } from "../hosts/record.ts";
import type { Addressee } from "../server/ask-host.ts";
import { withProgress } from "../terminal/progress.ts";
import { addressees, ClusterLink, type Member, PAUSE_MS, peersIn, votes } from "./cluster-link.ts";
import { differenceFrom } from "./current-variables.ts";
import { Eviction } from "./eviction.ts";
import type { HostFiles } from "./host-files.ts";
import { HOST_UNIT } from "./host-service.ts";
import type { Machine } from "./machine.ts";

/** A learner may have to download gigabytes. After this time, the operator looks at it and repeats the command. */
const CATCH_UP_MS = 10 * 60_000;

export interface Joined {
  readonly view: ClusterView;
  readonly is_voter: boolean;
  readonly has_replaced: boolean;
}

/** Repeats `attempt` for as long as it returns why it has not succeeded. */
function untilDone(name: string, attempt: () => Promise<string | undefined>): Promise<void> {
  return withProgress(`Waiting for ${name}`, async (report) => {
    for (const until = performance.now() + CATCH_UP_MS; ; await sleep(PAUSE_MS)) {
      const reason = await attempt();
      if (reason === undefined) return;
      if (performance.now() > until)
        throw new Problem(`${name} has not caught up yet: ${reason}. Repeat the command to go on waiting.`);
      report(reason);
    }
  });
}

/** Returns the reason if a learner is behind. */
async function make(link: ClusterLink, change: Change, own: Addressee): Promise<string | undefined> {
  const answer = await link.change(change);
  if (answer.type !== "change-refused") return undefined;
  if (answer.code === "learner-behind") return answer.detail;
  throw new Problem(
    `${own.name} runs, but has not joined: ${answer.detail}. Remove the cause, and repeat the command.`,
  );
}

/** Returns the learner that becomes a voter together with this host, or undefined if there is no other. */
async function partnerAmong(link: ClusterLink, learners: readonly Member[]): Promise<string | undefined> {
  for (const { node_id, address, incarnation } of learners) {
    const introduction = await link.introduction({ name: node_id, address: address ?? "" }).catch(() => {});
    if (introduction?.incarnation === incarnation) return node_id;
  }
  const [silent] = learners;
  if (silent === undefined) return undefined;
  throw new Problem(
    `This host waits as a learner, because ${silent.node_id} does not answer at ${silent.address}, and two voters would stop when either fails. Start that host or invite it again, and repeat the command.`,
  );
}

export async function joinCluster(
  machine: Machine,
  { settings, tls, variables }: HostFiles,
  { founding_id, replaces }: PendingJoin,
): Promise<Joined> {
  const { replica: node_id, peers } = settings;
  const own = { name: node_id, address: peers[node_id] ?? "" };
  const link = new ClusterLink({ ...settings, tls }, founding_id, peers);
  const eviction = new Eviction(link, node_id, replaces);
  const { incarnation } = await link.introduction(own);
  const ownIn = ({ members }: ClusterView) =>
    members.find((member) => member.node_id === node_id && member.incarnation === incarnation);

  await eviction.check(incarnation);
  let view = await link.leaderView();
  const listed = ownIn(view);
  if (listed === undefined || !votes(listed)) {
    // A repeated join keeps the variables of the first attempt.
    const remedy = "Copy a member's /var/lib/troika/variables.json to this host, and repeat the command.";
    const others = addressees(peersIn(view)).filter(({ name }) => name !== node_id);
    const difference = await differenceFrom(link, others, variables, remedy);
    if (difference !== undefined) {
      // The host would go on accepting its tokens.
      await machine.run("systemctl", "disable", "--now", HOST_UNIT);
      throw new Problem(`${node_id} has not joined, and is stopped, because ${difference}`);
    }
  }
  if (listed?.address !== own.address)
    await make(link, { change: "add", node_id, address: own.address }, own);
  await untilDone(node_id, () =>
    link.read(own).then(
      () => undefined,
      (error: Error) => error.message,
    ),
  );

  await untilDone("the promotion", async () => {
    view = await link.leaderView();
    const member = ownIn(view);
    if (member === undefined)
      throw new Problem(`${node_id} was removed or replaced while it joined. Write a new invitation.`);
    if (votes(member)) return undefined;
    let change: Change = { change: "promote", node_id };
    if (view.voters === 1) {
      const others = view.members.filter((other) => other !== member && !votes(other));
      const partner = await partnerAmong(link, others);
      if (partner === undefined) return undefined;
      // A leader of 0.7.0 promotes only the partner, and the next round this host.
      change = { change: "promote", node_id: partner, with: node_id };
    }
    await eviction.check(incarnation);
    return (await make(link, change, own)) ?? "the leader has not confirmed it";
  });
  return {
    view,
    is_voter: ownIn(view)?.role !== "learner",
    has_replaced: replaces.some((earlier) => earlier !== incarnation),
  };
}

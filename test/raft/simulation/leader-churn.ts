/** Faults that force frequent leader changes, so that the replicas' logs diverge. */

import type { ActionContext, WeightedAction } from "./action.ts";
import type { Host } from "./host.ts";
import { DIRECTIONS } from "./network.ts";
import { CRASH_POINTS } from "./ready-loop.ts";

/**
 * Delays the responses sent to a leader, and then partitions it. Meanwhile, clients read from that leader and
 * write to other replicas.
 */
export const STALE_LEADER: WeightedAction = [
  3,
  "stale leader",
  ({ network, clients, operators, hosts, environment }, host, random) => {
    const { schedule, knobs } = environment;
    const { leaderStickiness } = knobs.timing;
    const others = hosts.filter((other) => other !== host);
    const late = random.chance(0.5) ? leaderStickiness * random.next() * 3 : 0;
    host.note(68, () => `${host.id} receives messages late, then none`);
    for (const other of others) network.slow(other, host, late);
    const heir = random.chance(0.4) ? others[random.between(0, others.length - 1)] : undefined;
    if (heir !== undefined) operators.handOver(host, heir);
    schedule.after(random.between(5, 60), () => network.isolate([host], random.pick(DIRECTIONS)));
    if (random.chance(0.3)) schedule.after(random.between(5, 80), () => host.crash(random.between(1, 20)));
    for (let count = 0; count < 12; count += 1) {
      const other = others[random.between(0, others.length - 1)];
      schedule.after(random.next() * 5 * leaderStickiness, () => clients.read(host, random));
      schedule.after(
        random.next() * 5 * leaderStickiness,
        () => other !== undefined && clients.write(other, random),
      );
    }
    schedule.after(5 * leaderStickiness, () => network.heal());
  },
];

export const LEADER_CHURN: readonly WeightedAction[] = [
  STALE_LEADER,
  [
    3,
    "partitioned leader",
    ({ network, clients, environment }, host, random) => {
      host.note(66, () => `${host.id} is partitioned for a while`);
      network.isolate([host], random.pick(DIRECTIONS));
      if (random.chance(0.7)) clients.burst(host, random, random.between(1, 12));
      environment.schedule.after(random.pick([50, 200, 600]) * (0.5 + random.next()), () => network.heal());
    },
  ],
  [
    2,
    "leader without half of its followers",
    ({ network, hosts, environment }, host, random) => {
      const deaf = hosts.filter((other) => other !== host && random.chance(0.5));
      for (const other of deaf) network.cut(host, other);
      environment.schedule.after(random.between(20, 400), () => network.heal());
    },
  ],
  [
    6,
    "short terms",
    (context, _, random) => {
      context.shortTermsUntil = context.environment.schedule.now + random.between(300, 1_500);
    },
  ],
  [2, "short crash", (_, host, random) => host.crash(random.between(1, 60))],
  [
    2,
    "crash within a batch",
    (_, host, random) => {
      host.plannedCrash = { point: random.pick(CRASH_POINTS), downtime: random.between(1, 60) };
    },
  ],
  [
    2,
    "campaign",
    ({ hosts }, _, random) => hosts[random.between(0, hosts.length - 1)]?.event((raft) => raft.campaign()),
  ],
  [2, "healing", ({ network }) => network.heal()],
];

/** Partitions or crashes a leader soon after its election. */
export function endTermEarly({ network, environment }: ActionContext, host: Host): void {
  const { schedule } = environment;
  const random = environment.randomFor(`term of ${host.name}`);
  schedule.after(random.between(0, 30), () => {
    if (random.chance(0.3)) host.crash(random.between(1, 200));
    else {
      host.note(67, () => `${host.id} is partitioned soon after its election`);
      network.isolate([host], "both");
      schedule.after(random.between(50, 400), () => network.heal());
    }
  });
}

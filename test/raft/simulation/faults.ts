/** The process, network, disk and clock faults that the simulation injects. */

import { downtime, type WeightedAction } from "./action.ts";
import type { Environment } from "./environment.ts";
import { STALE_LEADER } from "./leader-churn.ts";
import { DIRECTIONS } from "./network.ts";
import { CRASH_POINTS } from "./ready-loop.ts";

/** Whether clocks may jump in this run. Jumps are enabled together with clock drift. */
function clocksMayJump({ knobs }: Environment): boolean {
  return knobs.drift > 0;
}

export const FAULTS: readonly WeightedAction[] = [
  STALE_LEADER,
  [4, "crash", (_, host, random) => host.crash(downtime(random))],
  [
    6,
    "crash within a batch",
    ({ environment }, host, random) => {
      host.plannedCrash = { point: random.pick(CRASH_POINTS), downtime: downtime(random) };
      environment.schedule.after(500, () => {
        host.plannedCrash = undefined;
      });
    },
  ],
  [
    1,
    "crash of all",
    ({ environment, hosts }, _, random) => {
      const same = random.chance(0.5) ? random.between(0, 50) : undefined;
      environment.transcript.note(environment.schedule.now, 60, 0, () => "all replicas crash");
      environment.figures.crashesOfAll += 1;
      for (const host of hosts) if (host.running) host.crash(same ?? downtime(random));
    },
  ],
  [
    2,
    "leader reported gone",
    ({ environment, hosts }, host, random) => {
      // Crash only half of the time, so that false reports are tested too.
      if (random.chance(0.5)) host.crash(downtime(random));
      for (const other of hosts) {
        if (other === host || random.chance(0.3)) continue;
        environment.figures.leadersReportedGone += 1;
        environment.schedule.after(random.between(0, 20), () =>
          other.event((raft) => raft.reportLeaderGone(raft.status.term)),
        );
      }
    },
  ],
  [
    3,
    "pause",
    ({ environment }, host, random) => {
      const length = random.pick([20, 100, 400, 1_500]);
      host.pause(length);
      const jump = random.pick([0, 0, 100, 2_000]);
      if (jump > 0 && clocksMayJump(environment)) environment.schedule.after(length, () => host.jump(jump));
    },
  ],
  [
    1,
    "pause of all",
    ({ environment, hosts }, _, random) => {
      const length = random.pick([50, 300, 1_500]);
      environment.figures.pausesOfAll += 1;
      for (const host of hosts) host.pause(length);
    },
  ],
  [
    2,
    "stall",
    (_, host, random) => {
      host.stall = random.pick([5, 50, 300]);
    },
  ],
  [
    3,
    "partition",
    ({ network, hosts, environment }, _, random) => {
      const group = hosts.filter(() => random.chance(0.5));
      environment.transcript.note(
        environment.schedule.now,
        62,
        0,
        () => `${group.map(({ id }) => id)} are partitioned`,
      );
      network.isolate(group, random.pick(DIRECTIONS));
    },
  ],
  [
    3,
    "isolation",
    ({ network }, host, random) => {
      host.note(63, () => `${host.id} is partitioned`);
      network.isolate([host], random.pick(DIRECTIONS));
    },
  ],
  [
    2,
    "bad link",
    ({ network, hosts }, host, random) => {
      for (const other of hosts) {
        if (other === host || random.chance(0.5)) continue;
        if (random.chance(0.5)) network.cut(host, other);
        else network.slow(host, other, random.pick([30, 200, 1_000]));
      }
    },
  ],
  [
    2,
    "lost responses",
    ({ network, environment }, _, random) => {
      network.muted = random.chance(0.7) ? "responses" : "requests";
      environment.schedule.after(random.between(20, 500), () => {
        network.muted = undefined;
      });
    },
  ],
  [8, "healing", ({ network }) => network.heal()],
  [
    2,
    "slow disk",
    ({ environment }, host, random) => {
      host.note(25, () => `the disk of ${host.id} is slow`);
      host.flushes.slowness = random.pick([20, 100, 500]);
      environment.figures.slowDisks += 1;
      environment.schedule.after(random.between(50, 1_000), () => {
        host.flushes.slowness = 0;
      });
    },
  ],
  [
    1,
    "failing disk",
    (_, host) => {
      host.flushes.failNext = true;
    },
  ],
  [
    2,
    "clock set",
    ({ environment }, host, random) => {
      if (clocksMayJump(environment)) host.jump(random.pick([-500, -20, 20, 500, 5_000]));
    },
  ],
  [
    1,
    "change of fault rates",
    (context, _, random) =>
      context.setFaultRates({
        ...context.environment.faultRates,
        loss: context.environment.faultRates.loss === 0 ? 0 : random.pick([0.01, 0.1, 0.5]),
        delay: random.pick<readonly [number, number]>([
          [0, 2],
          [1, 10],
          [5, 100],
        ]),
      }),
  ],
];

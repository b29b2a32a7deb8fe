/** Incidents in small fleets. `incidents.long.test.ts` has the large ones. */
import { incident, tasksAtHours } from "./incident.ts";
import { fault, HOUR, LARGE, MINUTE, many, NEVER, SECOND } from "./stories.ts";

const SMALL = { memory: 1 };
/**
 * Two machines: one that is temporarily broken, and a small one. The small machine keeps proving short tasks,
 * which makes the circuit look healthy, but it shuts down before the broken machine is repaired.
 */
const BROKEN_BESIDE_SMALL = [fault(0, 10 * MINUTE, "unknown", 0.1), { ...SMALL, to: 5 * MINUTE }];
const LARGE_AMONG_SHORT = [
  ...many(6, { proof_ms: MINUTE, priority: 100, ...LARGE }),
  ...many(300, { proof_ms: SECOND }),
];

incident("one machine's prover exits with code 1 for an hour during a backlog", {
  machines: [fault(0, HOUR)],
  tasks: many(100, { proof_ms: MINUTE }),
  bounds: { done_at: HOUR + 102 * MINUTE, commands: 1_900 },
});

incident("one machine's prover exits with code 1 for hours while a task arrives every ten minutes", {
  machines: [fault(0, 3 * HOUR)],
  tasks: many(18, (nth) => ({ at: nth * 10 * MINUTE, proof_ms: MINUTE })),
  bounds: { lost: 2, commands: 1_700 },
});

incident("a machine is broken while the healthy one is offline", {
  machines: [fault(0, NEVER), { from: HOUR }],
  tasks: many(10, { proof_ms: MINUTE }),
  bounds: { done_at: HOUR + 12 * MINUTE, commands: 1_200 },
});

incident("one of two previously healthy machines breaks", {
  machines: [fault(MINUTE, NEVER), {}],
  tasks: many(300, { proof_ms: SECOND }),
  bounds: { commands: 3_300 },
});

incident("a machine fails late in each proof while the other is busy", {
  machines: [fault(0, NEVER, "machine", 1), {}],
  tasks: many(6, (nth) => ({ proof_ms: 2 * HOUR + nth * 7 * MINUTE })),
  bounds: { done_at: 18 * HOUR, commands: 65 },
});

incident("two connections are lost, with a weekend without workers between them", {
  machines: [
    { to: SECOND / 2, ...fault(0, 1, "transient") },
    { from: 60 * HOUR, ...fault(0, 60 * HOUR + 1, "transient") },
  ],
  tasks: [{ proof_ms: MINUTE }],
  bounds: { commands: 22 },
});

incident("two disks are full for a moment, with a weekend without workers between them", {
  machines: [
    { to: SECOND / 2, ...fault(0, 1, "disk") },
    { from: 60 * HOUR, ...fault(0, 60 * HOUR + 1, "disk") },
  ],
  tasks: [{ proof_ms: MINUTE }],
  bounds: { commands: 22 },
});

incident("a healthy machine loses a connection while two others are broken", {
  machines: [fault(0, 1, "transient"), ...many(2, { from: 1, ...fault(0, NEVER, "machine") })],
  tasks: [{ proof_ms: MINUTE }],
  bounds: { done_at: 2 * MINUTE, commands: 23 },
});

incident("a healthy machine loses a connection, then is busy while two others exit with code 1", {
  machines: [fault(0, 1, "transient"), ...many(2, { from: SECOND, ...fault(0, NEVER) })],
  tasks: [{ proof_ms: MINUTE }, { proof_ms: HOUR }],
  bounds: { done_at: 62 * MINUTE, commands: 33 },
});

incident("a two-hour proof fails twice just before finishing", {
  machines: [fault(0, 3 * HOUR, "disk", 1)],
  tasks: [{ proof_ms: 2 * HOUR }],
  bounds: { done_at: 6 * HOUR + MINUTE, commands: 19 },
});

incident("the large machine is busy for two days, leaving only a small one", {
  machines: [{}, SMALL],
  tasks: many(24, { proof_ms: 2 * HOUR, ...LARGE, share: 0.5 }),
  bounds: { done_at: 49 * HOUR, commands: 290 },
});

incident("the large machine starts out broken, then stays busy", {
  machines: [fault(0, MINUTE, "machine"), SMALL],
  tasks: many(24, { proof_ms: 2 * HOUR, ...LARGE }),
  bounds: { done_at: 49 * HOUR, commands: 4_300 },
});

incident("one machine is broken, and the other is busy for two days and then loses connections", {
  machines: [{}, fault(0, NEVER, "machine")],
  tasks: many(24, { proof_ms: 2 * HOUR, hiccups: 1 }),
  bounds: { done_at: 49 * HOUR, commands: 8_200 },
});

const LONG_ROUND = {
  machines: [{ circuits: ["c", "long"] }, ...many(12, (nth) => ({ ...SMALL, from: nth + 1 }))],
  tasks: [
    { circuit: "long", proof_ms: 80 * HOUR },
    { at: MINUTE, proof_ms: 3 * HOUR, share: 1, hiccups: 3, ...LARGE },
  ],
  bounds: { done_at: 93 * HOUR, commands: 300 },
};

incident(
  "small machines make the last round last for days, and then the large one loses connections",
  LONG_ROUND,
);

incident("the cluster is upgraded during a long final round", {
  ...LONG_ROUND,
  incidents: [{ type: "upgrade", from: 12, at: 70 * HOUR, ms: 0 }],
});

const MANY_ATTEMPTS = {
  machines: [
    { circuits: ["c", "long"], ...fault(HOUR, 61 * HOUR, "transient") },
    ...many(40, (nth) => ({ ...SMALL, from: nth + 1 })),
  ],
  tasks: [
    { circuit: "long", proof_ms: 60 * HOUR },
    { at: MINUTE, proof_ms: 40 * MINUTE, share: 1, ...LARGE },
  ],
  bounds: { done_at: 62 * HOUR, commands: 1_500 },
};

incident(
  "a task has more attempts than its record keeps, and the large machine is cut off for an hour",
  MANY_ATTEMPTS,
);

incident("ten urgent tasks fail after ten minutes each", {
  machines: [{}],
  tasks: [
    ...many(10, { proof_ms: 10 * MINUTE, share: 1, flaw: "memory" as const, priority: 100 }),
    ...many(600, { proof_ms: MINUTE }),
  ],
  bounds: { median_end: 10 * HOUR, done_at: 15.35 * HOUR, bad_ended_at: 48 * HOUR, commands: 4_600 },
});

incident("one task crashes everywhere", {
  machines: many(3, {}),
  tasks: [{ proof_ms: SECOND, flaw: "unknown" }],
  bounds: { bad_ended_at: MINUTE, commands: 22 },
});

incident("every 20th task of a backlog crashes", {
  machines: many(5, {}),
  tasks: many(1_000, (nth) => ({ proof_ms: MINUTE, ...(nth % 20 === 7 && { flaw: "unknown" as const }) })),
  bounds: { bad_ended_at: 4 * HOUR, done_at: 3.3 * HOUR, commands: 6_800 },
});

incident("no machine can prove a task, and spot machines come and go", {
  machines: many(40, (nth) => ({ from: nth * HOUR, to: (nth + 3) * HOUR })),
  tasks: [{ proof_ms: HOUR, share: 1, flaw: "memory" }],
  bounds: { bad_ended_at: 30 * HOUR, commands: 240 },
});

incident("a task kills its machine after half an hour, ahead of a backlog", {
  machines: [{}],
  tasks: [{ proof_ms: 30 * MINUTE, share: 1, flaw: "kills" }, ...many(30, { proof_ms: MINUTE })],
  lease_ms: 2 * MINUTE,
  bounds: { done_at: 125 * MINUTE, commands: 240 },
});

incident("a broken machine is repaired and restarted during its pause", {
  machines: [fault(0, 6 * HOUR)],
  tasks: many(100, { proof_ms: 100 }),
  incidents: [{ type: "crash", machine: 0, at: 6 * HOUR, ms: SECOND }],
  bounds: { done_at: 6 * HOUR + 15 * SECOND, commands: 3_000 },
});

incident("a broken machine restarts every minute while a healthy one is busy with short proofs", {
  machines: [{ ...fault(0, NEVER, "unknown", 0.1), circuits: ["c"] }, { to: HOUR }, { from: 2 * HOUR }],
  tasks: many(100, { proof_ms: MINUTE }),
  incidents: many(50, (nth) => ({ type: "crash" as const, machine: 0, at: (nth + 1) * MINUTE, ms: 1 })),
  bounds: { commands: 5_200 },
});

incident("a task with a deadline runs out of memory once while the other machine is busy for a day", {
  machines: [{}, { from: SECOND, ...fault(0, MINUTE, "memory") }],
  tasks: [{ proof_ms: 24 * HOUR }, { proof_ms: MINUTE, deadline_ms: 2 * HOUR }],
  bounds: { waited: 61 * MINUTE, commands: 23 },
});

incident("a machine with eight slots is broken for a day", {
  machines: [{ slots: 8, ...fault(0, 20 * HOUR) }],
  tasks: many(50, { proof_ms: MINUTE }),
  bounds: { done_at: 20 * HOUR + 10 * MINUTE, commands: 6_000 },
});

incident("one of a machine's two provers is broken for an hour", {
  machines: [
    { circuits: ["c", "d"], faults: [{ from: 0, to: HOUR, cause: "unknown", share: 0.001, circuit: "c" }] },
  ],
  tasks: [...many(10, { proof_ms: SECOND }), ...many(120, { proof_ms: 30 * SECOND, circuit: "d" })],
  bounds: { done_at: 65 * MINUTE, commands: 1_400 },
});

incident("a result arrives from a machine that was cut off, after its task has failed elsewhere", {
  machines: [{}, { from: SECOND, ...fault(0, NEVER) }],
  tasks: [{ proof_ms: 10 * MINUTE }],
  incidents: [{ type: "offline", machine: 0, at: MINUTE, ms: HOUR }],
  lease_ms: MINUTE,
  bounds: { commands: 29 },
});

incident("the cluster is upgraded while a two-hour proof is in cooldown after two failures", {
  machines: [fault(0, 3 * HOUR, "disk", 1)],
  tasks: [{ proof_ms: 2 * HOUR }],
  incidents: [{ type: "upgrade", from: 9, at: 5 * HOUR, ms: 0 }],
  bounds: { done_at: 7 * HOUR + MINUTE, commands: 20 },
});

incident("the URLs of 300 tasks have expired, ahead of good tasks", {
  machines: [{}],
  tasks: [...many(300, { proof_ms: SECOND, flaw: "machine" as const }), ...tasksAtHours(0, 1, 2)],
  until: 3 * HOUR,
  bounds: { waited: 40 * SECOND, commands: 5_700 },
});

incident("a new machine joins every hour while an unprovable task is queued", {
  machines: [{}, ...many(72, (nth) => ({ from: nth * HOUR, to: (nth + 1.5) * HOUR }))],
  tasks: [{ proof_ms: 70 * MINUTE, share: 1, flaw: "machine" }],
  // New machines keep joining for three days. Once the task is in its last round, its next failure is final.
  // That still takes a while, because most machines shut down before their attempt has had time to fail.
  bounds: { bad_ended_at: 48 * HOUR, commands: 510 },
});

incident("a machine breaks while another is proving other tasks", {
  machines: BROKEN_BESIDE_SMALL,
  tasks: LARGE_AMONG_SHORT,
  bounds: { commands: 4_100 },
});

incident("a broken machine keeps restarting while another is proving other tasks", {
  machines: BROKEN_BESIDE_SMALL,
  tasks: LARGE_AMONG_SHORT,
  incidents: many(4, (nth) => ({ type: "crash" as const, machine: 0, at: (nth + 1) * MINUTE, ms: 1 })),
  bounds: { commands: 4_500 },
});

incident("broken machines with new ids each try one task", {
  machines: [
    ...many(60, (nth) => ({
      from: nth * MINUTE,
      to: nth * MINUTE + 40 * SECOND,
      ...fault(0, NEVER, "unknown", 0.5),
    })),
    { from: HOUR },
  ],
  tasks: many(10, { proof_ms: MINUTE }),
  bounds: { lost: 2, commands: 830 },
});

incident("a machine with one task is repaired after an hour", {
  machines: [fault(0, HOUR + 1, "machine")],
  tasks: [{ proof_ms: SECOND }],
  bounds: { done_at: HOUR + MINUTE + SECOND, commands: 270 },
});

incident("three tasks keep failing, ahead of one that lost two connections", {
  machines: [{}],
  tasks: [
    ...many(3, { proof_ms: 30 * SECOND, share: 1, flaw: "machine" as const }),
    { proof_ms: SECOND, at: HOUR, hiccups: 2 },
  ],
  until: 3 * HOUR,
  bounds: { waited: 10 * MINUTE, commands: 1_500 },
});

incident("a two-hour proof fails three times just before finishing", {
  machines: [fault(0, 5 * HOUR, "disk", 1)],
  tasks: [{ proof_ms: 2 * HOUR }],
  bounds: { done_at: 8 * HOUR + MINUTE, commands: 30 },
});

/**
 * The first machine is briefly broken and fails the task three times, which leaves one attempt. Then a
 * permanently broken machine joins.
 */
const ONE_ATTEMPT_LEFT = {
  machines: [fault(0, 4 * SECOND), { from: 4 * SECOND, ...fault(0, NEVER, "machine") }],
  tasks: [{ proof_ms: MINUTE }],
};

incident("a task has one attempt left, and the only other machine has a dead GPU", {
  ...ONE_ATTEMPT_LEFT,
  bounds: { done_at: 2 * MINUTE, commands: 30 },
});

incident("the cluster is upgraded while a last attempt waits for a machine with a dead GPU", {
  ...ONE_ATTEMPT_LEFT,
  incidents: [{ type: "upgrade", from: 10, at: HOUR, ms: 0 }],
  bounds: { done_at: HOUR + 3 * MINUTE, commands: 300 },
});

incident("the cluster is upgraded while a bad image fails a backlog", {
  machines: many(2, fault(0, HOUR)),
  tasks: many(60, { proof_ms: MINUTE }),
  incidents: [{ type: "upgrade", from: 10, at: 30 * MINUTE, ms: 0 }],
  bounds: { done_at: HOUR + 32 * MINUTE, commands: 2_100 },
});

incident("an urgent task reaches a pool that has prefetched another", {
  machines: [{ slots: 2 }],
  tasks: [
    ...many(3, (nth) => ({ proof_ms: (10 + nth) * MINUTE })),
    { at: MINUTE, proof_ms: MINUTE, priority: 100 },
  ],
  bounds: { done_at: 23 * MINUTE + SECOND, commands: 30 },
});

// The pool is offline while the new cluster is empty, so it can't register before the import. The import
// therefore restores the worker record from before the pool's restart.
incident("a pool that has restarted since the backup delivers its running proof to the restored cluster", {
  machines: [{}],
  tasks: [{ proof_ms: HOUR }],
  incidents: [
    { type: "restore", at: 10 * SECOND, ms: 30 * MINUTE },
    { type: "crash", machine: 0, at: MINUTE, ms: SECOND },
    { type: "offline", machine: 0, at: 30 * MINUTE, ms: 90 * SECOND },
  ],
  lease_ms: MINUTE,
  bounds: { done_at: HOUR + 3 * MINUTE, commands: 60 },
});

incident("a restored cluster gives a pool the task that it is still proving", {
  machines: [{ from: 2 * SECOND }],
  tasks: [{ proof_ms: HOUR }],
  incidents: [{ type: "restore", at: SECOND, ms: MINUTE }],
  lease_ms: MINUTE,
  bounds: { done_at: HOUR + MINUTE, commands: 40 },
});

incident("a pool is stopped every ten minutes for a day, and a long proof is ahead of a backlog", {
  machines: [{ spot: true, drain_ms: SECOND }],
  tasks: [{ proof_ms: HOUR }, ...many(8, { proof_ms: MINUTE })],
  incidents: many(144, (nth) => ({
    type: "stop" as const,
    machine: 0,
    at: (nth + 1) * 10 * MINUTE,
    ms: SECOND,
  })),
  bounds: { commands: 2_000, median_end: 110 * MINUTE },
});

incident("an urgent task of another circuit arrives during each proof, and few prefetches are wasted", {
  machines: [{ circuits: ["c", "d"] }],
  tasks: [
    { circuit: "d", proof_ms: 5 * SECOND },
    { at: SECOND, proof_ms: 5 * SECOND },
    ...many(10, (nth) => ({ circuit: "d", at: (3 + 5 * nth) * SECOND, proof_ms: 5 * SECOND, priority: 100 })),
  ],
  bounds: { commands: 100 },
});

/** Incidents that the failure rules must survive, with their bounds. Times count from the start. */
import { START } from "./agenda.ts";
import type { Result } from "./simulation.ts";
import { fault, HOUR, LARGE, MINUTE, many, NEVER, SECOND, type Story } from "./stories.ts";

export interface Figures {
  /** Provable tasks that did not complete. */
  readonly lost: number;
  /** When the last provable task ended. */
  readonly done_at: number;
  /** The longest that a provable task took beyond its own proof. */
  readonly waited: number;
  /** When the last task ended that cannot be proved. */
  readonly bad_ended_at: number;
  /** Log entries. */
  readonly commands: number;
}

export function figuresOf({ tasks, commands }: Result): Figures {
  const ends = tasks.map(([plan, { status, completed_at = NEVER }]) => ({ ...plan, status, end: completed_at - START }));
  const good = ends.filter(({ flaw }) => flaw === undefined);
  return {
    lost: good.filter(({ status }) => status !== "completed").length,
    done_at: Math.max(0, ...good.map(({ end }) => end)),
    waited: Math.max(0, ...good.map(({ end, at, proof_ms }) => end - at - proof_ms)),
    bad_ended_at: Math.max(0, ...ends.map(({ flaw, end }) => (flaw === undefined ? 0 : end))),
    commands,
  };
}

const SMALL = { memory: 1 };
const later = (...hours: number[]) => hours.map((hour) => ({ at: hour * HOUR, proof_ms: 10 * SECOND }));

/** No provable task may be lost, unless `bounds` says so. */
export const INCIDENTS: Readonly<Record<string, Story & { readonly bounds: Partial<Figures> & Pick<Figures, "commands"> }>> = {
  "one machine exits with 1 for an hour, beside a backlog": {
    machines: [fault(0, HOUR)], tasks: many(100, { proof_ms: MINUTE }), bounds: { done_at: HOUR + 102 * MINUTE, commands: 0 } },
  "one machine exits with 1 for hours, and a task comes every ten minutes": {
    machines: [fault(0, 3 * HOUR)], tasks: many(18, (nth) => ({ at: nth * 10 * MINUTE, proof_ms: MINUTE })), bounds: { lost: 2, commands: 0 } },
  "a machine is broken while the good one is away": {
    machines: [fault(0, NEVER), { from: HOUR }], tasks: many(10, { proof_ms: MINUTE }), bounds: { done_at: HOUR + 12 * MINUTE, commands: 0 } },
  "a bad rollout reaches 25 of 50 machines": {
    machines: [...many(25, (nth) => ({ from: MINUTE + 700 * nth, ...fault(0, NEVER, "unknown", 0.3) })), ...many(25, (nth) => ({ from: 40 * nth }))],
    tasks: many(3_000, { proof_ms: SECOND }), bounds: { commands: 0 } },
  "an autoscaler starts one broken machine after the other": {
    machines: [...many(50, (nth) => ({ from: nth * 5 * MINUTE, to: (nth + 1) * 5 * MINUTE, ...fault(0, NEVER) })), { from: 5 * HOUR }],
    tasks: many(10, { proof_ms: MINUTE }), bounds: { commands: 0 } },
  "a shared disk fails under 50 busy machines": {
    machines: many(50, (nth) => ({ from: nth * SECOND, ...fault(5 * MINUTE, HOUR) })), tasks: many(1_000, { proof_ms: MINUTE }), bounds: { commands: 0 } },
  "five of ten machines break after good work": {
    machines: many(10, (nth) => ({ from: 100 * nth, ...(nth % 2 === 1 && fault(10 * SECOND, NEVER, "unknown", 0.3)) })),
    tasks: many(1_000, { proof_ms: SECOND }), bounds: { commands: 0 } },
  "one of two machines breaks after good work": {
    machines: [fault(MINUTE, NEVER), {}], tasks: many(300, { proof_ms: SECOND }), bounds: { commands: 0 } },
  "a machine fails late in each proof, beside a busy one": {
    machines: [fault(0, NEVER, "machine", 1), {}], tasks: many(6, (nth) => ({ proof_ms: 2 * HOUR + nth * 7 * MINUTE })), bounds: { done_at: 18 * HOUR, commands: 0 } },
  "two connections are lost, with a weekend without workers between them": {
    machines: [{ to: SECOND / 2, ...fault(0, 1, "transient") }, { from: 60 * HOUR, ...fault(0, 60 * HOUR + 1, "transient") }],
    tasks: [{ proof_ms: MINUTE }], bounds: { commands: 0 } },
  "two disks are full for a moment, with a weekend without workers between them": {
    machines: [{ to: SECOND / 2, ...fault(0, 1, "disk") }, { from: 60 * HOUR, ...fault(0, 60 * HOUR + 1, "disk") }],
    tasks: [{ proof_ms: MINUTE }], bounds: { commands: 0 } },
  "a good machine loses a connection, beside two broken ones": {
    machines: [fault(0, 1, "transient"), ...many(2, { from: 1, ...fault(0, NEVER, "machine") })], tasks: [{ proof_ms: MINUTE }], bounds: { done_at: 2 * MINUTE, commands: 0 } },
  "a good machine loses a connection, and is busy while two others exit with 1": {
    machines: [fault(0, 1, "transient"), ...many(2, { from: SECOND, ...fault(0, NEVER) })], tasks: [{ proof_ms: MINUTE }, { proof_ms: HOUR }], bounds: { done_at: 62 * MINUTE, commands: 0 } },
  "a proof of two hours fails twice at its end": {
    machines: [fault(0, 3 * HOUR, "disk", 1)], tasks: [{ proof_ms: 2 * HOUR }], bounds: { done_at: 6 * HOUR + MINUTE, commands: 0 } },
  "the large machine is busy for two days, beside a small one": {
    machines: [{}, SMALL], tasks: many(24, { proof_ms: 2 * HOUR, ...LARGE, share: 0.5 }), bounds: { done_at: 49 * HOUR, commands: 0 } },
  "the large machine was broken at first, and is busy since": {
    machines: [fault(0, MINUTE, "machine"), SMALL], tasks: many(24, { proof_ms: 2 * HOUR, ...LARGE }), bounds: { done_at: 49 * HOUR, commands: 0 } },
  "the good machine is busy for two days beside a broken one, and then loses connections": {
    machines: [{}, fault(0, NEVER, "machine")], tasks: many(24, { proof_ms: 2 * HOUR, hiccups: 1 }), bounds: { done_at: 49 * HOUR, commands: 0 } },
  "the URLs of 2,000 tasks have expired, and the only worker loses a connection later": {
    machines: [fault(6 * HOUR, 6 * HOUR + 99, "transient")], tasks: [...many(2_000, { proof_ms: SECOND, flaw: "machine" as const }), ...later(0, 1, 6, 12)],
    until: 13 * HOUR, bounds: { waited: 4 * MINUTE, commands: 0 } },
  "the URLs of 200 tasks have expired, on five workers": {
    machines: many(5, {}), tasks: [...many(200, { proof_ms: SECOND, flaw: "machine" as const }), ...later(0, 1, 6, 12)],
    bounds: { waited: MINUTE, bad_ended_at: 30 * HOUR, commands: 0 } },
  "ten urgent tasks fail after ten minutes each": {
    machines: [{}], tasks: [...many(10, { proof_ms: 10 * MINUTE, share: 1, flaw: "memory" as const, priority: 100 }), ...many(600, { proof_ms: MINUTE })],
    bounds: { done_at: 15 * HOUR, bad_ended_at: 48 * HOUR, commands: 0 } },
  "one task crashes everywhere": {
    machines: many(3, {}), tasks: [{ proof_ms: SECOND, flaw: "unknown" }], bounds: { bad_ended_at: MINUTE, commands: 0 } },
  "every 20th task of a backlog crashes": {
    machines: many(5, {}), tasks: many(1_000, (nth) => ({ proof_ms: MINUTE, ...(nth % 20 === 7 && { flaw: "unknown" as const }) })),
    bounds: { bad_ended_at: 4 * HOUR, done_at: 3.3 * HOUR, commands: 0 } },
  "no machine can prove a task, and spot machines come and go": {
    machines: many(40, (nth) => ({ from: nth * HOUR, to: (nth + 3) * HOUR })), tasks: [{ proof_ms: HOUR, share: 1, flaw: "memory" }], bounds: { bad_ended_at: 30 * HOUR, commands: 0 } },
  "a task kills its machine after half an hour, ahead of a backlog": {
    machines: [{}], tasks: [{ proof_ms: 30 * MINUTE, share: 1, flaw: "kills" }, ...many(30, { proof_ms: MINUTE })], lease_ms: 2 * MINUTE, bounds: { done_at: 125 * MINUTE, commands: 0 } },
  "a broken machine is repaired and restarted during its pause": {
    machines: [fault(0, 6 * HOUR)], tasks: many(100, { proof_ms: 100 }), incidents: [{ type: "crash", machine: 0, at: 6 * HOUR, ms: SECOND }], bounds: { done_at: 6 * HOUR + 15 * SECOND, commands: 0 } },
  "a broken machine restarts every minute, beside a good one that is busy with short proofs": {
    machines: [{ ...fault(0, NEVER, "unknown", 0.1), circuits: ["c"] }, { to: HOUR }, { from: 2 * HOUR }], tasks: many(100, { proof_ms: MINUTE }),
    incidents: many(50, (nth) => ({ type: "crash" as const, machine: 0, at: (nth + 1) * MINUTE, ms: 1 })), bounds: { commands: 0 } },
  "a task with a deadline lacks memory once, while the other machine is busy for a day": {
    machines: [{}, { from: SECOND, ...fault(0, MINUTE, "memory") }], tasks: [{ proof_ms: 24 * HOUR }, { proof_ms: MINUTE, deadline_ms: 2 * HOUR }], bounds: { waited: 61 * MINUTE, commands: 0 } },
  "a machine with eight slots is broken for a day": {
    machines: [{ slots: 8, ...fault(0, 20 * HOUR) }], tasks: many(50, { proof_ms: MINUTE }), bounds: { done_at: 20 * HOUR + 10 * MINUTE, commands: 0 } },
  "one of a machine's two provers is broken for an hour": {
    machines: [{ circuits: ["c", "d"], faults: [{ from: 0, to: HOUR, cause: "unknown", share: 0.001, circuit: "c" }] }],
    tasks: [...many(10, { proof_ms: SECOND }), ...many(120, { proof_ms: 30 * SECOND, circuit: "d" })], bounds: { done_at: 65 * MINUTE, commands: 0 } },
  "a result arrives from a machine that was cut off, after its task has failed elsewhere": {
    machines: [{}, { from: SECOND, ...fault(0, NEVER) }], tasks: [{ proof_ms: 10 * MINUTE }], incidents: [{ type: "offline", machine: 0, at: MINUTE, ms: HOUR }], lease_ms: MINUTE, bounds: { commands: 0 } },
  "the cluster is upgraded while a proof of two hours rests after two failures": {
    machines: [fault(0, 3 * HOUR, "disk", 1)], tasks: [{ proof_ms: 2 * HOUR }], incidents: [{ type: "upgrade", at: 5 * HOUR, ms: 0 }], bounds: { done_at: 7 * HOUR + MINUTE, commands: 0 } },
  "the cluster is upgraded while expired URLs pause its workers": {
    machines: many(2, {}), tasks: [...many(30, { proof_ms: SECOND, flaw: "machine" as const }), ...later(4, 5)], incidents: [{ type: "upgrade", at: 3 * HOUR, ms: 0 }],
    bounds: { waited: SECOND, bad_ended_at: 29 * HOUR, commands: 0 } },
};

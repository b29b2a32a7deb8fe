/** Measures two versions in turn, so that a change in the speed of the machine affects both equally. */
import { setTimeout as after } from "node:timers/promises";
import type { Workerd } from "../../test/support/workerd.ts";
import type { Reading, Row, Subject } from "./rows.ts";

export type Side = "new" | "old";
export type Start = (variables?: Readonly<Record<string, string>>) => Promise<Workerd>;

/** The results for one metric. Each pair holds one value from the new version and one from the old. */
export interface Comparison extends Pick<Reading, "name" | "unit" | "better"> {
  readonly pairs: readonly Readonly<Record<Side, number>>[];
}

/**
 * Returns the order in which to measure the versions: new, old, old, new, and so on. Every other pair starts
 * with the old version.
 */
function order(pair: number, times: number): readonly Side[] {
  return Array.from({ length: times }, (_, nth): readonly Side[] =>
    (pair + nth) % 2 === 0 ? ["new", "old"] : ["old", "new"],
  ).flat();
}

/** The timeout for one step, generous enough for a busy machine. */
const STEP_MS_MAX = 180_000;

async function withTimeout<Result>(what: string, step: Promise<Result>): Promise<Result> {
  const ended = new AbortController();
  const late = after(STEP_MS_MAX, undefined, { signal: ended.signal }).then(() => {
    throw new Error(`${what} has not ended after ${STEP_MS_MAX / 1000} s, so the comparison stops`);
  });
  try {
    return await Promise.race([step, late]);
  } finally {
    ended.abort();
  }
}

/** Runs a benchmark on both versions alternately. Only one version's cluster is under load at a time. */
export async function measureInPairs(
  row: Row,
  starts: Readonly<Record<Side, Start>>,
  pairs: number,
): Promise<readonly Comparison[]> {
  const { times, warmups = 0, lasting = false } = row;
  // Start both versions concurrently, so that neither has more time to warm up.
  const open = async (measurements: number): Promise<Record<Side, Subject>> => {
    const opening = [row.open(starts.new, measurements), row.open(starts.old, measurements)] as const;
    const [now, before] = await withTimeout(`${row.name}: the preparation`, Promise.all(opening));
    return { new: now, old: before };
  };
  const close = (subjects: Record<Side, Subject>) =>
    Promise.all([subjects.new.close(), subjects.old.close()]);
  const same = lasting ? await open(pairs * times) : undefined;
  const measured: Record<Side, readonly Reading[]>[] = [];
  for (let pair = 0; pair < pairs; pair++) {
    const subjects = same ?? (await open(times));
    const readings: Record<Side, Reading[]> = { new: [], old: [] };
    for (const [nth, side] of order(pair, warmups + times).entries()) {
      const reading = await withTimeout(
        `${row.name}: a measurement of the ${side} version`,
        subjects[side].measure(),
      );
      if (nth >= 2 * warmups) readings[side].push(...reading);
    }
    measured.push(readings);
    if (same === undefined) await close(subjects);
  }
  if (same !== undefined) await close(same);
  const figures = new Map(measured[0]?.new.map((reading) => [reading.name, reading]));
  return [...figures.values()].map(({ name, unit, better }) => ({
    name,
    unit,
    better,
    pairs: measured.map((readings) => ({ new: total(readings.new, name), old: total(readings.old, name) })),
  }));
}

function total(readings: readonly Reading[], name: string): number {
  const of = readings.filter((reading) => reading.name === name);
  const sum = (values: readonly number[]): number => values.reduce((all, value) => all + value, 0);
  return sum(of.map(({ amount }) => amount)) / sum(of.map(({ per }) => per));
}

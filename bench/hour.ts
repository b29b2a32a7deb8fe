/**
 * A soak test that runs a moderate, mixed load for an hour and injects a failure every few seconds. It checks
 * that memory and the log stay bounded, no acknowledged write is lost, every task finishes, events with
 * idempotency keys appear once and in the same order on every replica, and reads and racing writes are
 * linearizable.
 *
 *     node bench/hour.ts [--minutes 60] [--every 10] [--out .troika/hour]
 *
 * Every `--every` seconds, it appends a sample to `OUT.jsonl` with the process's RSS, V8's heap size (after a
 * full GC once a minute), log and table sizes, and rates. Failures are recorded there too. At the end, it
 * plots the data in `OUT.svg`.
 *
 * One replica at a time is stopped, isolated, reset or degraded (delayed and dropped messages) for up to
 * three seconds. During the first fifth of the run, the process is also killed with `kill -9` about once a
 * minute. After that it is left running, so that a leak has time to show.
 *
 * The log must stay within MAX_LOG_ENTRIES. In runs of at least `JUDGED_MINUTES`, median memory use in the
 * last quarter is checked against the second quarter. The test uses only loopback, and stops every process
 * that it starts.
 */
import { appendFileSync, mkdirSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { parseArgs } from "node:util";
import { parseConfiguration } from "../src/config/configuration.ts";
import { ClusterController, type Fault, REPLICAS, recovery } from "../test/support/cluster-controller.ts";
import { pause } from "../test/support/load/clients.ts";
import { type Findings, type Progress, startLoad } from "../test/support/load/load.ts";
import { type Curve, svgOf } from "../test/support/plot.ts";
import { freePort } from "../test/support/ports.ts";
import { PRODUCT_TIMING } from "../test/support/timing.ts";
import { startWorkerd } from "../test/support/workerd.ts";
import { startRealProofs } from "./real-proofs.ts";
import { type Vitals, vitalsOf } from "./vitals.ts";

const { values: flags } = parseArgs({
  options: {
    minutes: { type: "string", default: "60" },
    every: { type: "string", default: "10" },
    out: { type: "string", default: ".troika/hour" },
  },
});
const minutes = Number(flags.minutes);
const everyMs = Number(flags.every) * 1_000;

const WRITERS = 4;
const READERS = 3;
const WRITE_PAUSE_MS = 200;
const BATCH_ITEMS = 20;
const PROOF_EVERY_MS = 5_000;
/**
 * `CALM_MS` is the average time between failures, and `HELD_MS` is the longest that a failure is left in
 * place.
 */
const CALM_MS = 4_000;
const HELD_MS = 3_000;
const KILLED_SHARE = 0.2;
const KILL_EVERY_MS = 60_000;
const COLLECT_EVERY = 6;
/** Memory may grow by at most this factor from the second quarter of the run to the last. */
const MAX_GROWTH = 1.25;
const JUDGED_MINUTES = 30;

interface Line extends Vitals, Progress {
  readonly type: "vitals";
  readonly at_s: number;
  readonly proofs: number;
}
interface Failure {
  readonly type: "failure";
  readonly at_s: number;
  readonly kind: Fault["action"] | "kill";
  readonly replica?: string;
  readonly led?: boolean;
  /** The time from the failure until the cluster acknowledged a new write. */
  readonly recovery_ms: number;
}

const variables = { ...PRODUCT_TIMING, BENCH: "on", LEASE_MS: "10000" };
const logEntriesMax = parseConfiguration(variables).max_log_entries;
const inspector = await freePort();
const workerd = await startWorkerd(variables, [`--inspector-addr=127.0.0.1:${inspector}`]);
const group = new ClusterController(workerd.url);
const vitals: Line[] = [];
const failures: Failure[] = [];
const problems: string[] = [];
const began = performance.now();
const seconds = (): number => Number(((performance.now() - began) / 1_000).toFixed(1));
mkdirSync(dirname(flags.out), { recursive: true });
const jsonl = `${flags.out}.jsonl`;
writeFileSync(jsonl, "");

function record<Kind extends Line | Failure>(list: Kind[], line: Kind): void {
  list.push(line);
  appendFileSync(jsonl, `${JSON.stringify(line)}\n`);
}

const pickRandom = <Item>(items: readonly Item[]): Item => {
  const item = items[Math.floor(Math.random() * items.length)];
  if (item === undefined) throw new Error("nothing to choose from");
  return item;
};

await group.ready();
const proofs = startRealProofs(group.client, workerd.url, PROOF_EVERY_MS);
const load = await startLoad({
  url: workerd.url,
  replicas: REPLICAS,
  name: "hour",
  writers: WRITERS,
  readers: READERS,
  pause_ms: WRITE_PAUSE_MS,
  batch_items: BATCH_ITEMS,
});

async function takeSample(nth: number): Promise<void> {
  const seen = await vitalsOf(workerd, inspector, nth % COLLECT_EVERY === 0);
  record(vitals, {
    type: "vitals",
    at_s: seconds(),
    ...seen,
    ...load.progress(),
    proofs: proofs.submitted(),
  });
  if (nth % COLLECT_EVERY !== 0) return;
  const { events, operations, tasks, completions, reads, raced, broken } = load.progress();
  const megabytes = (bytes: number | null): string => (bytes === null ? "-" : (bytes / 1_048_576).toFixed(0));
  console.log(
    `${(seconds() / 60).toFixed(1)} min: RSS ${megabytes(seen.rss_bytes)} MiB, live heap ${megabytes(seen.live_heap_bytes)} MiB, ` +
      `log ${seen.log_entries.join("/")}, files ${megabytes(seen.file_bytes)} MiB; ${events} events, ${operations} operations, ` +
      `${tasks} tasks, ${completions} completions, ${reads} reads, ${raced} raced; ${failures.length} failures, ${broken} promises broken`,
  );
}

async function fail(kind: Failure["kind"]): Promise<void> {
  if (kind === "kill") {
    const atS = seconds();
    await workerd.kill();
    const since = performance.now();
    await workerd.start();
    record(failures, {
      type: "failure",
      at_s: atS,
      kind,
      recovery_ms: await recovery(kind, since, load.acknowledged),
    });
    return;
  }
  const leader = await group.leader();
  const led = Math.random() < 0.5;
  const replica = led ? leader : pickRandom(REPLICAS.filter((name) => name !== leader));
  const fault: Fault =
    kind === "degrade"
      ? { action: kind, delay_ms: Math.round(50 * Math.random()), drop_rate: 0.2 * Math.random() }
      : { action: kind };
  const atS = seconds();
  await group.fault(replica, fault);
  const since = performance.now();
  const recoveryMs = await recovery(kind, since, load.acknowledged);
  await pause(HELD_MS * Math.random());
  if (kind === "stop") await group.fault(replica, { action: "start" });
  if (kind === "isolate" || kind === "degrade") await group.fault(replica, { action: "heal" });
  record(failures, { type: "failure", at_s: atS, kind, replica, led, recovery_ms: recoveryMs });
}

async function injectFailuresUntil(until: number): Promise<void> {
  const killsUntil = began + KILLED_SHARE * (until - began);
  for (let killAt = began + 20_000; performance.now() < until; ) {
    await pause(CALM_MS * (0.5 + Math.random()));
    const kill = performance.now() > killAt && performance.now() < killsUntil;
    if (kill) killAt = performance.now() + KILL_EVERY_MS;
    await fail(kill ? "kill" : pickRandom(["stop", "isolate", "reset", "degrade"] as const));
    await group.ready();
  }
}

async function sampleUntil(until: number): Promise<void> {
  for (let nth = 0; performance.now() < until; nth++) {
    const due = began + nth * everyMs;
    await pause(Math.max(0, due - performance.now()));
    await takeSample(nth);
  }
}

function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)] ?? Number.NaN;
}

/**
 * Returns the ratio of the last quarter's median to the second quarter's. The first quarter is skipped
 * because the process is still being killed then.
 */
function growth(of: (line: Line) => number | null): number {
  const within = (from: number, to: number) =>
    median(
      vitals
        .filter(({ at_s }) => at_s >= from * minutes * 60 && at_s < to * minutes * 60)
        .flatMap((line) => of(line) ?? []),
    );
  return within(0.75, 1.01) / within(0.25, 0.5);
}

function draw(): string {
  const MIB = 1_048_576;
  const curve = (name: string, colour: string, of: (line: Line, nth: number) => number | null): Curve => ({
    name,
    colour,
    points: vitals.map((line, nth) => [line.at_s / 60, of(line, nth)]),
  });
  const mib = (of: (line: Line) => number | null) => (line: Line) => {
    const bytes = of(line);
    return bytes === null ? null : bytes / MIB;
  };
  const rate = (of: (line: Line) => number) => (line: Line, nth: number) => {
    const before = vitals[nth - 1];
    return before === undefined ? null : (of(line) - of(before)) / (line.at_s - before.at_s);
  };
  const live = curve(
    "live heap",
    "#07a",
    mib((line) => line.live_heap_bytes),
  );
  const colours = ["#07a", "#b50", "#393"];
  const each = (of: (line: Line) => readonly (number | null)[], scale: number) =>
    REPLICAS.map((name, nth) =>
      curve(name, colours[nth] ?? "#000", (line) => {
        const value = of(line)[nth] ?? null;
        return value === null ? null : value / scale;
      }),
    );
  return svgOf({
    title: `${minutes} minutes of mixed load, ${failures.length} failures`,
    unit: "minutes",
    ends: Math.max(seconds() / 60, 0.1),
    marks: failures.filter(({ kind }) => kind === "kill").map(({ at_s }) => at_s / 60),
    marked: "red: kill -9 of the process; other failures every few seconds are not drawn",
    panels: [
      {
        title: "memory, MiB",
        curves: [
          curve(
            "RSS of workerd",
            "#b50",
            mib((line) => line.rss_bytes),
          ),
          curve(
            "heap",
            "#9bd",
            mib((line) => line.heap_bytes),
          ),
          { ...live, points: live.points.filter(([, value]) => value !== null) },
        ],
      },
      { title: "log, entries", curves: each(({ log_entries }) => log_entries, 1) },
      { title: "database, MiB", curves: each(({ database_bytes }) => database_bytes, MIB) },
      {
        title: "acknowledged per second",
        curves: [
          curve(
            "events",
            "#07a",
            rate(({ events }) => events),
          ),
          curve(
            "tasks",
            "#b50",
            rate(({ tasks }) => tasks),
          ),
          curve(
            "completions",
            "#393",
            rate(({ completions }) => completions),
          ),
          curve(
            "operations",
            "#808",
            rate(({ operations }) => operations),
          ),
        ],
      },
      {
        title: "reads checked per second",
        curves: [
          curve(
            "of the last event",
            "#07a",
            rate(({ reads }) => reads),
          ),
          curve(
            "in races",
            "#b50",
            rate(({ raced }) => raced),
          ),
        ],
      },
    ],
  });
}

let found: Findings;
try {
  const until = began + minutes * 60_000;
  await Promise.all([injectFailuresUntil(until), sampleUntil(until)]);
  await group.ready();
  const [wrong, findings] = await Promise.all([proofs.finish(), load.stop()]);
  problems.push(...wrong);
  found = findings;
} finally {
  if (vitals.length > 0) writeFileSync(`${flags.out}.svg`, draw());
  await proofs.close();
  await workerd.close();
}
problems.push(...found.broken);

console.log(
  `acknowledged: ${found.events} events, ${found.operations} operations, ${found.tasks} tasks; ${proofs.submitted()} more were really proved`,
);
console.log(
  `${found.repeats} retries returned the original response; ${found.reads} reads and ${found.raced} operations in races were checked`,
);
for (const kind of ["stop", "isolate", "reset", "degrade", "kill"]) {
  const times = failures.filter((failure) => failure.kind === kind).map(({ recovery_ms }) => recovery_ms);
  if (times.length > 0)
    console.log(
      `${kind.padEnd(8)} ${times.length} times, next acknowledgement after ${median(times).toFixed(0)} ms (median), ${Math.max(...times).toFixed(0)} ms (most)`,
    );
}
const late = failures.filter(({ recovery_ms }) => !Number.isFinite(recovery_ms));
for (const { kind, at_s } of late) problems.push(`nothing was acknowledged after the ${kind} at ${at_s} s`);
const longest = vitals.flatMap(({ log_entries }) => log_entries.flatMap((entries) => entries ?? []));
const most = longest.reduce((max, entries) => Math.max(max, entries), 0);
console.log(`log: at most ${most} entries of ${logEntriesMax} allowed`);
if (most > logEntriesMax) problems.push(`the log grew to ${most} entries`);
for (const [name, grown] of [
  ["live heap", growth(({ live_heap_bytes }) => live_heap_bytes)],
  ["RSS", growth(({ rss_bytes }) => rss_bytes)],
] as const) {
  console.log(`${name}: last quarter against the second ${grown.toFixed(2)}`);
  if (minutes >= JUDGED_MINUTES && !(grown <= MAX_GROWTH))
    problems.push(`${name} grew by ${grown.toFixed(2)}`);
}
console.log(`guarantee violations: ${problems.length}`);
for (const problem of problems.slice(0, 20)) console.log(`problem: ${problem.slice(0, 2_000)}`);
process.exitCode = problems.length > 0 ? 1 : 0;

/** Counters for the events in a run, which let tests confirm that faults and requests actually occurred. */

const NAMES = [
  "runs",
  "runsOfFive",
  "steps",
  "hours",
  "foundings",
  "elections",
  "decided",
  "writes",
  "reads",
  "sent",
  "dropped",
  "repeated",
  "overtaken",
  "partitions",
  "oneWayPartitions",
  "linksCut",
  "slowLinks",
  "crashes",
  "crashesOfAll",
  "crashedBeforeSending",
  "crashedBeforeWriting",
  "crashedAfterWriting",
  "crashedOnceDurable",
  "torn",
  "diskFailures",
  "slowDisks",
  "outOfOrder",
  "leadersReportedGone",
  "pauses",
  "pausesOfAll",
  "stalls",
  "clockJumps",
  "wiped",
  "lost",
  "membershipChanges",
  "jointChanges",
  "transfers",
  "snapshots",
  "snapshotsInstalled",
  "compactions",
  "quiesced",
  "woken",
  "quiescentGroups",
  "withoutQuorum",
] as const;

export type StatName = (typeof NAMES)[number];
export type RunStats = Record<StatName, number>;

export function emptyStats(): RunStats {
  return Object.fromEntries(NAMES.map((name) => [name, 0])) as RunStats;
}

export function addStats(sum: RunStats, more: Readonly<RunStats>): void {
  for (const name of NAMES) sum[name] += more[name];
}

/** Formats the counters, one per line. */
export function formatStats(figures: Readonly<RunStats>): string {
  const shown = (value: number) => value.toLocaleString("en", { maximumFractionDigits: 2 });
  return NAMES.map((name) => lineOf(inWords(name), shown(figures[name]))).join("\n");
}

export function lineOf(what: string, value: string): string {
  return `  ${what.padEnd(20)} ${value.padStart(16)}`;
}

function inWords(name: StatName): string {
  return name === "hours"
    ? "simulated hours"
    : name.replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);
}

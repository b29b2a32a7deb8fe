/** Turns the findings into the headlines that say what is wrong with the queue. */

import { absentPoolsText, BLOCKER_CODES, type Blocker, blockerOf, blockerText } from "../../api/blockers.ts";
import { type Finding, type FindingCode, notice } from "../../api/findings/finding.ts";
import type { Overview } from "../../api/overview.ts";
import { plural, sentences } from "./format.ts";

export interface Concern {
  readonly mood: "warning" | "bad";
  readonly headline: string;
  readonly detail: string;
}

export interface ShownFinding extends Finding {
  /** The tasks that the finding reports as blocked, if the token can count them. */
  readonly blocker: Blocker | undefined;
}

/** The findings that affect the tasks of a token that sees only some. The others are for operators. */
const SHARED: readonly FindingCode[] = [
  "no-quorum",
  "no-leader",
  "no-fault-tolerance",
  "tasks-rejected",
  "operation-store-full",
  "file-store-failing",
  "replica-down",
  "circuit-failing",
  ...Object.values(BLOCKER_CODES),
];

/**
 * Lists the findings to show, starting with the urgent ones.
 *
 * @param own What blocks the token's own tasks, if it can't see the others.
 */
export function shownFindings(overview: Overview, own: readonly Blocker[]): readonly ShownFinding[] {
  const { findings, sees_all } = overview;
  // The page has its own words for a partial view.
  const reported = findings.filter(({ code }) =>
    sees_all ? code !== "partial-view" : SHARED.includes(code),
  );
  if (sees_all) return reported.map((finding) => ({ ...finding, blocker: blockerOf(finding, overview) }));
  const reports = ({ code, subject }: Finding, { kind, circuit }: Blocker): boolean =>
    code === BLOCKER_CODES[kind] && subject === circuit;
  const others = own
    .filter((blocker) => !reported.some((finding) => reports(finding, blocker)))
    .map((blocker) => notice(BLOCKER_CODES[blocker.kind], blocker.circuit, blockerText(blocker).text));
  return [...reported, ...others].map((finding) => ({
    ...finding,
    blocker: own.find((blocker) => reports(finding, blocker)),
  }));
}

/** @param alike All blockers of the same kind as `blocker`. */
function describeBlocker(blocker: Blocker, alike: readonly Blocker[]): Omit<Concern, "mood"> {
  const { kind, circuit, repair, unable_pools } = blocker;
  const tasks = alike.reduce((sum, { tasks }) => sum + tasks, 0);
  const absent = absentPoolsText(blocker);
  const more = alike.length === 1 ? "" : ` and ${plural(alike.length - 1, "other circuit")}`;
  const wait = plural(tasks, "task is waiting", "tasks are waiting");
  switch (kind) {
    case "paused":
      return {
        headline: `${circuit}${more} ${more === "" ? "is" : "are"} paused`,
        detail: `${wait} until an operator resumes ${more === "" ? "it" : "them"} under Circuits.`,
      };
    case "no-worker":
      if (absent !== undefined)
        return {
          headline: `No worker for ${circuit}${more}: ${absent}`,
          detail: `${wait}. ${unable_pools ? "The list of workers says why." : `Restart a pool that supports ${circuit}, or connect another.`}`,
        };
      return {
        headline: `No worker for ${circuit}${more}`,
        detail: `${wait}. Connect a worker that supports ${more === "" ? "this circuit" : "these circuits"}.`,
      };
    case "unmatched":
      return {
        headline: `No worker matches ${plural(tasks, "task")}${absent ? `, and ${absent}` : ""}`,
        detail: "Each task's page says what it needs, such as a label or the key of a sealed input.",
      };
    case "repair":
      return {
        headline: `${wait} for a repair`,
        detail: `Every worker for ${circuit}${more} is failing. The last error on ${repair?.worker_id}: ${repair?.error ?? "none"}`,
      };
  }
}

/** Describes findings that have the same code, or returns undefined if only their titles can. */
function describe([first, ...others]: readonly ShownFinding[]): Concern | undefined {
  if (first === undefined) return undefined;
  const { code, subject, title, details, blocker } = first;
  if (blocker !== undefined)
    return {
      mood: "warning",
      ...describeBlocker(blocker, [blocker, ...others.flatMap((one) => one.blocker ?? [])]),
    };
  switch (code) {
    case "tasks-rejected":
      return {
        mood: "bad",
        headline: "New tasks are rejected",
        detail: `This is because ${details.join("; and because ")}.`,
      };
    case "operation-store-full":
      return {
        mood: "bad",
        headline: "New operations are rejected",
        detail: "Their store is full. Tasks are not affected.",
      };
    case "file-store-failing":
      return {
        mood: "bad",
        headline: "Files cannot be stored or read",
        detail: sentences([
          ...details,
          "This affects tasks with files, and pools that need a circuit's keys",
        ]),
      };
    case "worker-failing":
      return {
        mood: "warning",
        headline: `${subject}${others.length === 0 ? "" : ` and ${plural(others.length, "other worker")}`} failed all recent tasks`,
        detail:
          others.length === 0
            ? "Its page shows the last error. Repair or drain it."
            : "Their pages show the last errors. Repair or drain them.",
      };
    case "circuit-failing":
    case "workers-broken":
      return { mood: "warning", headline: title, detail: sentences([...details, ...titlesIn(others)]) };
    default:
      return undefined;
  }
}

/** How many titles of other findings a headline's detail repeats. */
const TITLES_MAX = 2;

function titlesIn(findings: readonly Finding[]): readonly string[] {
  const rest = findings.length - TITLES_MAX;
  const titles = findings.slice(0, TITLES_MAX).map(({ title }) => title);
  return rest > 0 ? [...titles, `The overview lists ${plural(rest, "more problem")}`] : titles;
}

/**
 * Summarizes the urgent findings and the blocked tasks. The first of them supplies the headline, and the detail
 * mentions the others.
 */
export function concernOf(findings: readonly ShownFinding[]): Concern | undefined {
  const pressing = findings.filter(({ urgent, blocker }) => urgent || (blocker?.tasks ?? 0) > 0);
  const groups = [...Map.groupBy(pressing, ({ code, urgent }) => `${code} ${urgent}`).values()];
  const described = groups.map(describe);
  const [first] = described;
  if (groups.length === 0) return undefined;
  const titles = sentences(titlesIn(groups.filter((_, nth) => described[nth] === undefined).flat()));
  const headlines = described.slice(1).flatMap((other) => (other ? `${other.headline}.` : []));
  const urgent = pressing.filter(({ urgent }) => urgent).length;
  return {
    mood: described.some((one) => one?.mood === "bad") ? "bad" : "warning",
    headline: first?.headline ?? `${plural(urgent, "problem needs", "problems need")} attention`,
    detail: [first && sentences([first.detail]), titles, ...headlines].filter(Boolean).join(" "),
  };
}

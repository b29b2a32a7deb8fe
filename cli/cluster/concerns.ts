/** The problems that `workers` and `status` list first on a terminal, like the dashboard's "Needs attention". */
import { sentence } from "../../process/sentence.ts";
import { blockerOf } from "../../src/api/blockers.ts";
import type { Finding } from "../../src/api/findings/finding.ts";
import type { Overview } from "../../src/api/overview.ts";
import { plural } from "../../src/api/quantities.ts";
import { type Client, ClientError } from "../../src/client/index.ts";
import { shellWord } from "../../src/util/shell.ts";
import { explainError } from "../connection/errors.ts";
import { type ChosenCluster, suggestedCommand } from "../connection/suggested-command.ts";
import { type NextStep, nextSteps, note, printView } from "../terminal/view.ts";

export interface Concern {
  readonly title: string;
  readonly details?: readonly string[];
  /** What to do next, with the arguments for `troika` as its command. */
  readonly step?: NextStep;
}

const CONCERNS_MAX = 8;

/** Words a finding for a terminal, and adds the command that helps with it. */
export function forTerminal(finding: Finding, overview: Overview): Concern {
  const { code, subject, title, details } = finding;
  const blocker = blockerOf(finding, overview);
  if (blocker === undefined) {
    const step: NextStep = [
      `list the failed ${subject} tasks`,
      `tasks --circuit ${shellWord(subject)} --status failed`,
    ];
    return {
      title: sentence(title),
      details: details.map(sentence),
      ...(code === "circuit-failing" && { step }),
    };
  }
  const { kind, circuit, repair } = blocker;
  if (kind === "paused")
    return {
      title: `The circuit ${title}.`,
      details,
      step: [`resume ${circuit}`, `circuits resume ${shellWord(circuit)}`],
    };
  const filter = kind === "unmatched" ? "--unmatched" : "--status pending";
  return {
    title: `${title}.`,
    details:
      repair === undefined ? details : [`Fix ${repair.worker_id}, or connect another worker for ${circuit}.`],
    step: [`list the waiting ${circuit} tasks`, `tasks --circuit ${shellWord(circuit)} ${filter}`],
  };
}

/** Describes the circuits whose tasks can't be proved until somebody acts. */
export function queueConcerns(overview: Overview): readonly Concern[] {
  return overview.findings
    .filter((finding) => finding.code === "circuit-failing" || blockerOf(finding, overview) !== undefined)
    .map((finding) => forTerminal(finding, overview));
}

/** Finds concerns in the overview. Being unable to read it is a concern too, and doesn't fail the command. */
export async function overviewConcerns(
  client: Client,
  find: (overview: Overview) => readonly Concern[],
): Promise<readonly Concern[]> {
  try {
    return find(await client.overview({ retry_for_ms: 0 }));
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
    return [{ title: "The state of the queue is unknown.", details: [explainError(error)] }];
  }
}

/** Prints the concerns, then the other sections, and then the concerns' commands. */
export function printWithConcerns(
  concerns: readonly Concern[],
  sections: readonly string[],
  cluster: ChosenCluster,
): void {
  const shown = concerns.slice(0, CONCERNS_MAX);
  const omitted = concerns.length - shown.length;
  const notes = shown.map(({ title, details = [] }) => note(title, ...details));
  if (omitted > 0) notes.push(`The dashboard lists ${plural(omitted, "more problem")}.`);
  const steps = shown.flatMap(({ step }): readonly NextStep[] =>
    step === undefined ? [] : [[step[0], suggestedCommand(step[1], cluster)]],
  );
  printView(notes.join("\n"), ...sections, nextSteps(steps));
}

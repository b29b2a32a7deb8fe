/** `events`: prints one event per line, as it was submitted. */
import type { Command } from "commander";
import { UsageProblem } from "../../process/problem.ts";
import { integerFlag, type TargetFlags, withTarget } from "../connection/flags.ts";
import { clientFor } from "../connection/target.ts";
import { print } from "../terminal/output.ts";

const EVENTS_PAGE = 1_000;

interface EventsFlags extends TargetFlags {
  readonly after: number | "latest";
  readonly follow: boolean;
  readonly system: boolean;
}

async function showEvents({ after, follow, system, json, ...target }: EventsFlags): Promise<void> {
  if (system && !follow) throw new UsageProblem("--system requires -f.");
  const client = clientFor(target);
  const show = (eventId: string, text: string): void => {
    print(json ? text : `${eventId.padStart(8)}  ${text}`);
  };
  if (follow) {
    const options = { after, ...(system ? { include: "system" as const } : {}) };
    const followStream = async (): Promise<void> => {
      for await (const { id = "", text } of client.events.stream(options)) show(id, text);
    };
    await followStream();
    return;
  }
  if (after === "latest")
    throw new UsageProblem("--after latest requires -f, because it shows only new events.");
  for (let seq = after; ; ) {
    const page = client.events.list({ after: seq, limit: EVENTS_PAGE });
    const { events } = await page;
    for (const event of events) show(String(++seq), JSON.stringify(event));
    if (events.length < EVENTS_PAGE) return;
  }
}

function position(text: string): EventsFlags["after"] {
  return text === "latest" ? text : integerFlag("after", 0, Number.MAX_SAFE_INTEGER)(text);
}

export function eventsCommand(command: Command): void {
  withTarget(command)
    .option("--after <n>", 'start after this event; with -f, "latest" shows only new events', position, 0)
    .option("-f, --follow", "wait for new events")
    .option("--system", "with -f: also show changes to tasks, workers and replicas")
    .action(showEvents);
}

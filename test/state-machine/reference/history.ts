/**
 * Recorded command histories, with digests of the outcomes and state that a release produced from them.
 * `npm run record-release` writes them, and `old-logs.test.ts` replays them.
 */
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { brotliDecompressSync } from "node:zlib";
import type { Command, CommandBody, Records, StateMachine, Table } from "../../../src/state-machine/index.ts";
import { contentsOf, type Entry } from "../machine.ts";

/** An entry in a recorded log: a command, an election or a membership change. */
export type HistoryEntry =
  | Entry
  | { readonly elected: Parameters<StateMachine["elected"]> }
  | { readonly configure: Parameters<StateMachine["configure"]> };

export interface History {
  readonly name: string;
  readonly log: readonly HistoryEntry[];
  /** One digest of the outcomes, and one of each table. */
  readonly digests: Readonly<Record<string, string>>;
  /** The digest from {@link versionsOf}. Missing for releases before 0.3.0. */
  readonly versions?: string;
}

/** Matches human-readable messages, which may change and are therefore excluded from the digests. */
const DETAILS = /"detail":"(?:[^"\\]|\\.)*"/g;

const digestOf = (text: string): string =>
  createHash("sha256").update(text.replaceAll(DETAILS, "")).digest("hex").slice(0, 12);

export function replay(
  { coordinator, records }: { readonly coordinator: StateMachine; readonly records: Records },
  log: readonly HistoryEntry[],
  tables: readonly string[],
): History["digests"] {
  const outcomes = log.map((one) => {
    if ("elected" in one) return coordinator.elected(...one.elected);
    return "configure" in one
      ? coordinator.configure(...one.configure)
      : coordinator.apply(one.command, one.place);
  });
  coordinator.takeChanges();
  const stored = tables.map((table) => [table, digestOf(contentsOf(records, table as Table))]);
  return { outcomes: digestOf(JSON.stringify(outcomes)), ...Object.fromEntries(stored) };
}

/** Returns a digest of the minimum state machine version that the router assigns to each command. */
export function versionsOf(
  log: readonly HistoryEntry[],
  commandOf: (body: CommandBody, id: string) => Command,
): string {
  const versions = log.flatMap((one) => {
    if (!("command" in one)) return [];
    const { v: _, id, ...body } = one.command;
    return commandOf(body, id).v;
  });
  return digestOf(versions.join());
}

export const fileOf = (version: string): URL => new URL(`${version}.json.br`, import.meta.url);

export function historiesOf(version: string): readonly History[] {
  return JSON.parse(brotliDecompressSync(readFileSync(fileOf(version))).toString());
}

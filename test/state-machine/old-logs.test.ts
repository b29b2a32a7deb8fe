/**
 * A log that an earlier release wrote gives the state that it gave there. `logs/version-3.jsonl` and the digests were
 * made by the code before version 4. Words of errors may change, and the count of leases of each worker has moved from the
 * meta record to the worker's own; everything else in the records stays as it was.
 */
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { contentsOf, type Entry, Machine, TABLES } from "./machine.ts";

const WORDS = /"(?:error|detail)":"(?:[^"\\]|\\.)*"/g;
const LEASE_COUNTS = /"(?:leases_granted":\d+|tasks_assigned":\{[^}]*\}),/g;

/** Of each table. */
function digests(machine: Machine): Readonly<Record<string, string>> {
  machine.coordinator.takeChanges();
  return Object.fromEntries(
    TABLES.map((table) => {
      const text = contentsOf(machine.records, table).replaceAll(WORDS, "").replaceAll(LEASE_COUNTS, "");
      return [table, createHash("sha256").update(text).digest("hex").slice(0, 16)];
    }),
  );
}

test("a log of version 3 replays to the records that it had then", () => {
  const log = readFileSync(new URL("logs/version-3.jsonl", import.meta.url), "utf8")
    .trimEnd()
    .split("\n");
  const machine = new Machine();
  for (const line of log) {
    const { command, place } = JSON.parse(line) as Entry;
    expect(command.v).toBe(3);
    machine.coordinator.apply(command, place);
  }
  const empty = "e3b0c44298fc1c14";
  expect(digests(machine)).toEqual({
    circuit_definitions: empty,
    circuits: empty,
    file_contents: empty,
    file_dues: empty,
    files: empty,
    commands: "547ea98d79bc95d7",
    content: "15e11f3d5daf8b57",
    ended: "1b8595c484381610",
    events: "575ba162ead9d761",
    history: empty,
    inputs: "221f6ddb3d3ccabb",
    key_order: "62231a94175b311c",
    keys: "aba9f85a1c2cba80",
    meta: "008174fe52c9bb25",
    operation_order: "0c5aa110bef0da40",
    operations: "efb6f388de580f21",
    system_events: "9eb497d18b6ab096",
    tasks: "7a23fe4e959c4cc1",
    workers: "2964b7456f522273",
  });
});

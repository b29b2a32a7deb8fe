/** Two fixed cases of the `damaged-disk` trial: one that the replica detects, and one that only workerd sees. */
import { readFileSync, writeFileSync } from "node:fs";
import { beforeAll, expect, test } from "vitest";
import { DamageTrial } from "./damaged-disk/cases.ts";
import type { SupervisedHost } from "./damaged-disk/hosts.ts";

let trial: DamageTrial;
let victim: SupervisedHost;
beforeAll(async () => {
  trial = await DamageTrial.prepare();
  victim = trial.hosts[1] as SupervisedHost;
});

function edit(change: (bytes: Buffer) => void): void {
  victim.mergeWal();
  const bytes = readFileSync(victim.database);
  change(bytes);
  writeFileSync(victim.database, bytes);
}

test("a host whose finished tasks are altered repairs itself, and passes none of them on", async () => {
  const verdict = await trial.run(victim, () =>
    edit((bytes) => {
      const text = '"status":"completed"';
      for (let at = bytes.indexOf(text); at >= 0; at = bytes.indexOf(text, at + 1)) bytes.write("b", at + 10);
    }),
  );
  expect(verdict).toBe("repaired");
});

test("a host whose database can't be opened says so, and can be replaced", async () => {
  expect(await trial.run(victim, () => edit((bytes) => bytes.fill(0, 0, 4_096)))).toBe(
    "needed a replacement",
  );
  expect(victim.output).toContain(
    "this replica's storage is damaged: SQLite reports: file is not a database",
  );
});

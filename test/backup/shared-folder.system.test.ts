/**
 * Tests two machines backing up into the same directory. The second machine is simulated by a process with a
 * different hostname, so no network share is involved.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { expect, onTestFinished, test, vi } from "vitest";
import { LAUNCHER } from "../../process/installation.ts";
import { THIS_PROCESS } from "../../process/proc.ts";
import { troika } from "../cli/in-process.ts";
import { endsWithUs } from "../support/children.ts";
import { addWork, backupsIn, backupsWith, deleteWork, exportIn, newCluster, newFolder } from "./support.ts";

const WAIT = { timeout: 60_000 };

/**
 * Starts a backup as if on another machine, and resolves when it first invokes `call` with `word` in the
 * first argument. That call blocks until the test calls `finish`.
 */
async function otherMachine(folder: string, url: string, call: string, word: string) {
  const preload = `
    import fs from "node:fs"; import os from "node:os"; import { syncBuiltinESMExports } from "node:module";
    os.hostname = () => "another machine";
    const real = ${call};
    let has_blocked = false;
    ${call} = (...args) => {
      if (!has_blocked && String(args[0]).includes(${JSON.stringify(word)})) {
        has_blocked = true;
        fs.writeSync(1, "blocked");
        fs.readSync(0, Buffer.alloc(1));
      }
      return real(...args);
    };
    syncBuiltinESMExports();`;
  const flags = ["--import", `data:text/javascript,${encodeURIComponent(preload)}`];
  const child = endsWithUs(spawn(process.execPath, [...flags, ...LAUNCHER, "backup", folder, "--url", url]));
  onTestFinished(() => void child.kill("SIGKILL"));
  const ended = Promise.all([once(child, "exit"), text(child.stderr)]);
  await once(child.stdout, "data");
  return {
    child,
    async finish() {
      child.kill("SIGCONT");
      child.stdin.end("\n");
      const [[code], errors] = await ended;
      return { code, errors };
    },
  };
}

/** Returns a function that moves this process's monotonic clock forward. */
function fastClock(): (ms: number) => void {
  const now = performance.now.bind(performance);
  let offset = 0;
  const spy = vi.spyOn(performance, "now").mockImplementation(() => now() + offset);
  onTestFinished(() => spy.mockRestore());
  return (ms) => {
    offset += ms;
  };
}

const signsOfLife = (folder: string): number =>
  Math.max(
    ...readdirSync(folder)
      .filter((name) => name.startsWith(".troika-"))
      .map((name) => statSync(join(folder, name), { throwIfNoEntry: false })?.size ?? 0),
  );

test("a backup waits for another machine's backup, however long it takes", async () => {
  const [{ cli, client, url }, folder] = [await newCluster(), newFolder()];
  const first = await addWork(client, "first");
  const other = await otherMachine(folder, url, "fs.promises.rename", first.file_id);
  await deleteWork(client, first);
  const second = await addWork(client, "second");
  const pass = fastClock();
  let has_ended = false;
  const own = cli("backup", folder).finally(() => {
    has_ended = true;
  });
  await vi.waitUntil(
    () => has_ended || readdirSync(folder).some((name) => name.includes(THIS_PROCESS)),
    WAIT,
  );
  for (let round = 0; round < 6; round++) {
    pass(20_000);
    const before = signsOfLife(folder);
    await vi.waitUntil(() => has_ended || signsOfLife(folder) > before, WAIT);
  }
  expect([has_ended, await other.finish()]).toEqual([false, { code: 0, errors: expect.any(String) }]);
  await own;
  expect([first, second].map((work) => backupsWith(folder, work))).toEqual([
    [backupsIn(folder)[1]],
    [folder],
  ]);
  await troika("backup", "--verify", folder);
});

test.each([
  ["before its export", "globalThis.fetch", "/cluster/export"],
  ["while it keeps the last backup", "fs.linkSync", "backup.jsonl"],
  ["as it makes its backup the newest", "fs.promises.rename", "backup.settings.json"],
])(
  "a machine that freezes %s loses its lease on the directory, and changes nothing after it resumes",
  async (_, call, word) => {
    const [{ cli, client, url }, folder] = [await newCluster(), newFolder()];
    const first = await addWork(client, "first");
    await cli("backup", folder);
    const other = await otherMachine(folder, url, call, word);
    other.child.kill("SIGSTOP");
    const second = await addWork(client, "second");
    const [pass, before] = [fastClock(), readdirSync(folder).filter((name) => name.includes("lease"))];
    const own = cli("backup", folder);
    await vi.waitUntil(() => {
      if (!readdirSync(folder).some((name) => before.includes(name))) return true;
      pass(20_000);
      return false;
    }, WAIT);
    await own;
    await deleteWork(client, second);
    const saved = backupsIn(folder).map(exportIn);
    expect(await other.finish()).toEqual({ code: 1, errors: expect.stringContaining("has taken over") });
    expect(backupsIn(folder).map(exportIn)).toEqual(saved);
    expect([first, second].map((work) => backupsWith(folder, work).length)).toEqual([2, 1]);
  },
);

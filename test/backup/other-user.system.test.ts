/**
 * Tests what happens when root runs a manual backup in a directory that belongs to an unprivileged backup
 * job. The test switches users, so it must run as root.
 */
import { execFileSync } from "node:child_process";
import { chownSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, test } from "vitest";
import { addWork, intactFilesIn, newCluster, newDirectory } from "./support.ts";

const JOB_USER = 61_234;

test.runIf(process.geteuid?.() === 0)(
  "if root backs up into another user's directory, both users are shown the chown command that fixes it",
  async () => {
    const [{ cli, client }, directory] = [await newCluster(), newDirectory()];
    // Run a backup as root first to import the command's modules, because the job's user may be unable to
    // read this checkout.
    await cli("backup", newDirectory());
    chownSync(dirname(directory), JOB_USER, JOB_USER);
    function job(...flags: readonly string[]) {
      process.seteuid?.(JOB_USER);
      return cli("backup", directory, ...flags).finally(() => process.seteuid?.(0));
    }
    const repairIn = (message: string) =>
      /`sudo (chown [^`]*)`/.exec(message)?.[1] ?? `no repair in: ${message}`;
    await job("--keep", "30");
    await addWork(client, "new");

    const { errors } = await cli("backup", directory);
    const repair = repairIn(await job().then(() => "it succeeded", String));
    expect([repair, repairIn(errors)]).toEqual([expect.stringMatching(/^chown/), repair]);
    execFileSync("sh", ["-c", repair]);
    expect((await job()).errors).toBe("");
    expect(intactFilesIn(directory)).toHaveLength(1);
    expect(JSON.parse(readFileSync(join(directory, "backup.settings.json"), "utf8")).keep_days).toBe(30);
  },
);

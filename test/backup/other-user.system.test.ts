/**
 * Root takes a backup by hand in the directory of a job that runs as an ordinary user. Switching users needs
 * root.
 */
import { execFileSync } from "node:child_process";
import { chownSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, test } from "vitest";
import { addWork, intactFilesIn, newCluster, newDirectory } from "./support.ts";

const JOB_USER = 61_234;

test.runIf(process.geteuid?.() === 0)(
  "both root and the job are told how to repair the directory",
  async () => {
    const [{ cli, client }, directory] = [await newCluster(), newDirectory()];
    // The job's user may be unable to read this checkout, so root loads the command first.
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

/** Committing a backup takes several renames. These tests simulate a kill between two of them. */
import { cpSync } from "node:fs";
import promises from "node:fs/promises";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { expect, test, vi } from "vitest";
import { troika } from "../cli/in-process.ts";
import { addWork, newCluster, newDirectory } from "./support.ts";

/** Excludes the lock and the lease from the copy, because neither stays valid after its process is killed. */
const filter = (path: string) => !path.includes("/.troika-backup");

test.each(["backup.manifest.json", "founding.json"])(
  "the next backup recovers from one that was killed before it replaced %s",
  async (name) => {
    const [{ cli, client, bucket, keyOf }, directory, killed] = [
      await newCluster(),
      newDirectory(),
      newDirectory(),
    ];
    await cli("backup", directory);
    bucket.objects.delete(keyOf(await addWork(client, "lost")));
    const { rename } = promises;
    const spy = vi.spyOn(promises, "rename").mockImplementation((from, to) => {
      if (to === join(directory, name)) cpSync(directory, killed, { recursive: true, filter });
      return rename(from, to);
    });
    syncBuiltinESMExports();
    await cli("backup", directory).finally(() => {
      spy.mockRestore();
      syncBuiltinESMExports();
    });

    expect((await cli("backup", killed)).errors).not.toContain("set aside");
    expect((await troika("backup", "--verify", killed)).output).not.toContain("no manifest");
  },
);

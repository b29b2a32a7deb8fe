/**
 * Tests backing up and restoring between every pair of file stores: the disk store, a real S3 server and
 * emulated R2.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { serveDiskStore } from "../../cli/disk-store/server.ts";
import { createClient } from "../../src/client/index.ts";
import { troika } from "../cli/in-process.ts";
import { ready, startCluster } from "../cluster/harness.ts";
import { hashOfStored, seededBytes } from "../files/support.ts";
import { hasS3, startS3 } from "../support/s3.ts";

/** A sequence of stores in which every possible transition occurs once. */
const ROUND_TRIP = ["disk", "s3", "r2", "disk", "r2", "s3", "disk"] as const;

test.runIf(hasS3())(
  "tasks and files survive a backup and a restore between all kinds of stores",
  { timeout: 300_000 },
  async () => {
    const directory = mkdtempSync(join(tmpdir(), "troika-stores-"));
    const s3 = await startS3();
    onTestFinished(async () => {
      await s3.stop();
      rmSync(directory, { recursive: true });
    });
    async function emptyStore(kind: string, nth: number): Promise<object> {
      if (kind === "r2") return {};
      if (kind === "s3") {
        expect((await s3.fetch(`-${nth}`, { method: "PUT" })).ok).toBe(true);
        return { ...s3.variables, S3_URL: `${s3.variables.S3_URL}-${nth}` };
      }
      const disk = await serveDiskStore(mkdtempSync(join(directory, "store-")));
      onTestFinished(disk.close);
      return disk.variables;
    }

    const made = [];
    for (const [nth, kind] of ROUND_TRIP.entries()) {
      const cluster = await startCluster({
        variables: { REPLICAS: "1", FILE_PART_KIB: "128", ...(await emptyStore(kind, nth)) },
      });
      try {
        await ready(cluster);
        const { url } = cluster;
        const client = createClient({ url });
        if (nth === 0) await client.circuits.put("blocks", { system: "external" });
        else await troika("import", join(directory, `${nth - 1}`), "--url", url);
        for (const { task_id, file_id, sha256 } of made) {
          expect((await client.tasks.get(task_id)).status, kind).toBe("pending");
          expect(await hashOfStored(client, file_id), kind).toBe(sha256);
        }
        const trace = await client.files.upload(seededBytes(`${nth}`, 200_000));
        const { task_id } = await client.tasks.submit("blocks", { input: { nth }, files: { trace } });
        made.push({ task_id, ...trace });
        const { output } = await troika("backup", join(directory, `${nth}`), "--url", url, "--json");
        expect(JSON.parse(output)).toMatchObject({ files: nth + 1, gone: [] });
      } finally {
        await cluster.stop();
      }
    }
  },
);

/**
 * Uploads and downloads a 1 GB file with each client, and fails if its memory use grows by 150 MB or more.
 * Requires Linux.
 */
import { randomBytes } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { StoredFile } from "../../src/client/index.ts";
import { ready, startCluster } from "../cluster/harness.ts";
import { startDriver } from "./driver.ts";
import { ALL, buildDrivers } from "./programs.ts";

const BYTES = 1e9;
const PEAK_MB_MAX = 150;

const directory = mkdtempSync(join(tmpdir(), "troika-large-"));
const [source, path] = [join(directory, "up"), join(directory, "down")];
const commands = await buildDrivers(directory);
const cluster = await startCluster({ variables: { REPLICAS: "1" } });
try {
  await ready(cluster);
  for (const language of ALL) {
    writeFileSync(source, randomBytes(32));
    truncateSync(source, BYTES);
    const driver = startDriver(commands[language], { TROIKA_URL: cluster.url });
    try {
      const peak = () =>
        Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${driver.pid}/status`, "utf8"))?.[1]) * 1.024e-3;
      await driver.run({ do: "list", filter: {} });
      const idleMb = peak();
      const file = await driver.run<StoredFile>({ do: "upload", path: source });
      await driver.run({ do: "download", file, path });
      const peakMb = peak() - idleMb;
      console.log(
        `${language}: ${statSync(path).size} bytes in ${idleMb.toFixed()} + ${peakMb.toFixed()} MB`,
      );
      if (!(peakMb < PEAK_MB_MAX)) process.exitCode = 1;
      await cluster.fetch(`/api/v1/files/${file.file_id}`, { method: "DELETE" });
    } finally {
      driver.stop();
    }
  }
} finally {
  await cluster.stop();
  rmSync(directory, { recursive: true, force: true });
}

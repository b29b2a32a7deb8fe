/** Exports tasks and imports a file. The row that backs up a file is among the downloads. */
import { deepStrictEqual, ok } from "node:assert";
import { hash, randomUUID } from "node:crypto";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { partPath } from "../../cli/backup/file-copy.ts";
import { hashFiles } from "../../cli/backup/import.ts";
import type { OpenedExport } from "../../cli/backup/opened-backup.ts";
import { cleanUp, restoreFiles } from "../../cli/backup/restore.ts";
import { createChannel } from "../../src/client/channel.ts";
import type { FileRecord } from "../../src/state-machine/file-records.ts";
import { type Cost, timed } from "./costs.ts";
import { curlExport, curlUpload } from "./curl.ts";
import { seededBytes } from "./inputs.ts";
import { cancelledTasks, changeAll } from "./many-tasks.ts";
import type { Row } from "./row.ts";
import type { Stage } from "./stage.ts";
import { localFile, PART_BYTES } from "./transfers.ts";

const exportByCli: Row = {
  name: "export-cli",
  against: "the time of curl and a flush",
  small: 1_000,
  unit: "tasks",
  async prepare(stage, size) {
    await cancelledTasks(stage.direct, size, "exported");
    stage.defer(() => changeAll(stage.direct, "delete", "exported"));
    const path = join(stage.directory, "export.jsonl");
    function checked({ ms }: { readonly ms: number }): number {
      ok(readFileSync(path, "utf8").split("\n").length > size);
      rmSync(path);
      return ms;
    }
    // Fill Node's compile cache.
    await stage.troika("export", "--help");
    return {
      // Subtract the start of the command, which other rows measure.
      ours: async () =>
        checked(await stage.troika("export", path)) - (await stage.troika("export", "--help")).ms,
      baseline: async () => checked(await curlExport(stage, path)),
    };
  },
};

function writeCopy(folder: string, content: Buffer): FileRecord {
  const parts: readonly string[] = Array(Math.ceil(content.length / PART_BYTES)).fill("ab");
  const identity = { file_id: randomUUID(), sha256: hash("sha256", content), bytes: content.length };
  const file = { ...identity, part_bytes: PART_BYTES, parts } as unknown as FileRecord;
  mkdirSync(join(folder, file.file_id), { recursive: true });
  for (const part of parts.keys())
    writeFileSync(partPath(folder, file, part), content.subarray(part * PART_BYTES, (part + 1) * PART_BYTES));
  return file;
}

async function withClusterMs(stage: Stage, work: () => Promise<Cost>): Promise<number> {
  const before = stage.clusterCpuMs();
  const { cpuMs } = await work();
  return cpuMs + stage.clusterCpuMs() - before;
}

/** Checks and restores a file as `troika import` does. It imports no records, so that the cluster stays empty. */
const importFile: Row = {
  name: "import-file",
  against: "the CPU time of a hash, curl and the cluster",
  small: 10,
  unit: "MB",
  target: 2.5,
  async prepare(stage, size) {
    const [content, folder] = [seededBytes(size * 1e6), join(stage.directory, "files")];
    const path = localFile(stage, content);
    const backup = { files: [writeCopy(folder, content)] } as unknown as OpenedExport;
    return {
      ours: () =>
        stage.inEmptyCluster(async (empty) => {
          const restore = {
            channel: createChannel({ url: empty.url, token: empty.token }),
            export_id: randomUUID(),
            folder,
          };
          const restoreAll = async () => {
            const written = await restoreFiles(restore, (await hashFiles(stage.directory, backup)).hashes);
            deepStrictEqual([...written.values()], [true]);
          };
          const ms = await withClusterMs(empty, () => timed(restoreAll));
          await cleanUp(restore.channel);
          return ms;
        }),
      baseline: () => withClusterMs(stage, () => curlUpload(stage, path)),
    };
  },
};

export const BACKUP_ROWS: readonly Row[] = [exportByCli, importFile];

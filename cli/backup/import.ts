/** `import`: restores an export, or the folder of a backup with its files. */

import { statSync } from "node:fs";
import { join } from "node:path";
import { type Channel, createChannel } from "../../src/client/channel.ts";
import { hasCode } from "../../src/client/errors.ts";
import type { Client } from "../../src/client/index.ts";
import type { ExportLine } from "../../src/state-machine/export-format.ts";
import type { TargetFlags } from "../connection/flags.ts";
import { clientFor, clientOptions, orProblem } from "../connection/target.ts";
import { asOwnerOf, isRootAmongOthers, refuseRootIn } from "../system/ownership.ts";
import { print, printJson, warn } from "../terminal/output.ts";
import { withProgress } from "../terminal/progress.ts";
import { countLines, EXPORT, filesIn, headOf, isPipe, linesIn } from "./export-file.ts";
import { partName } from "./file-copy.ts";
import { cleanUp, restoreFiles } from "./restore.ts";
import { unservedFiles } from "./unserved-files.ts";

/** Returns whether the export has files. */
async function importFiles(channel: Channel, folder: string): Promise<boolean> {
  const { export_id } = await headOf(join(folder, EXPORT));
  const files = (await filesIn(join(folder, EXPORT))).filter(({ state }) => state === "complete");
  for (const file of files)
    for (const part of file.parts.keys())
      refuseRootIn(join(folder, "files", file.file_id, partName(file, part)));
  try {
    for (const file_id of await restoreFiles({ channel, export_id, folder: join(folder, "files") }, files))
      warn(`the backup lacks file ${file_id}, so a task or circuit that needs it may fail`);
  } catch (error) {
    // The import of the lines tells whether this export is already imported, or why the cluster refuses it.
    if (!hasCode(error, "group-not-empty")) throw error;
  }
  return files.length > 0;
}

/** The parts of an unfinished upload are not restored, so its client must be asked for all of them. */
function withoutUnfinishedParts(text: string): string {
  const line: ExportLine = JSON.parse(text);
  if (line.type !== "file" || line.record.state !== "uploading") return text;
  const { checked: _, ...record } = line.record;
  return JSON.stringify({ ...line, record: { ...record, parts: record.parts.map(() => "") } });
}

/** Root reads its token first, and then a service's backup as that service. */
export async function importFrom(path: string, flags: TargetFlags): Promise<void> {
  const [client, channel] = [clientFor(flags), createChannel(clientOptions(flags))];
  const run = () => importWith(client, channel, path, flags);
  return path !== "-" && isRootAmongOthers() ? asOwnerOf(join(path, EXPORT), run) : run();
}

async function importWith(client: Client, channel: Channel, path: string, flags: TargetFlags): Promise<void> {
  const checking = async (): Promise<{ file: string; total: string }> => {
    const isFolder = path !== "-" && statSync(path, { throwIfNoEntry: false })?.isDirectory();
    const file = isFolder ? join(path, EXPORT) : path;
    return { file, total: isPipe(file) ? "" : ` of ${await countLines(file)}` };
  };
  const { file, total } = await orProblem(
    `${path} cannot be read`,
    withProgress(`Checking ${path}`, checking),
  );
  const isFolder = file !== path;
  const hasFiles = isFolder && (await orProblem("The import stopped", importFiles(channel, path)));
  async function* lines(report: (state: string) => void): AsyncGenerator<string> {
    let count = 0;
    for await (const line of linesIn(file)) {
      report(`line ${++count}${total}`);
      yield isFolder ? withoutUnfinishedParts(line) : line;
    }
  }
  const imported = await orProblem(
    "The import stopped",
    withProgress("Importing", (report) => client.cluster.import(lines(report))),
  );
  if (flags.json) printJson(imported);
  else print(`All ${imported.lines} lines are imported.`);
  const checkFiles = async (): Promise<void> => {
    if (hasFiles) await withProgress("Cleaning up", () => cleanUp(channel));
    for await (const sentence of unservedFiles(client)) warn(sentence);
  };
  await checkFiles().catch((error: Error) => warn(`the files were not checked: ${error.message}`));
}

export async function abandon(flags: TargetFlags): Promise<void> {
  const cleaning = withProgress("Cleaning up", () => cleanUp(createChannel(clientOptions(flags))));
  const deleted = await orProblem("The cleanup stopped", cleaning);
  if (flags.json) printJson({ deleted });
  else print(`${deleted} restored ${deleted === 1 ? "part is" : "parts are"} deleted from the store.`);
}

/** `export`: the data of a cluster as a file of JSON lines. */
import { randomUUID } from "node:crypto";
import { createWriteStream, renameSync, rmSync } from "node:fs";
import { pipeline } from "node:stream/promises";
import { UsageProblem } from "../../process/problem.ts";
import type { TargetFlags } from "../connection/flags.ts";
import { clientFor, orProblem } from "../connection/target.ts";
import { print, printJson, protectOutput } from "../terminal/output.ts";
import { megabytes, withProgress } from "../terminal/progress.ts";
import { isPipe } from "./export-file.ts";
import type { RequireRoom } from "./host-room.ts";

/** An export that fails leaves the earlier one as it was. Only the user can read the file: it has secret inputs. */
async function save(file: string, text: AsyncIterable<string>): Promise<void> {
  if (file === "-") {
    protectOutput();
    return pipeline(text, process.stdout, { end: false });
  }
  if (isPipe(file)) return pipeline(text, createWriteStream(file));
  const partial = `${file}.${randomUUID().slice(0, 8)}.partial`;
  try {
    await pipeline(text, createWriteStream(partial, { flags: "wx", mode: 0o600, flush: true }));
    renameSync(partial, file);
  } finally {
    rmSync(partial, { force: true });
  }
}

type ExportFlags = TargetFlags & { readonly stale: boolean };

export async function saveExport(
  file: string,
  flags: ExportFlags,
  requireRoom?: RequireRoom,
): Promise<{ readonly lines: number; readonly bytes: number; readonly founding_id: string | undefined }> {
  let founding_id: string | undefined;
  const onAnswer = ({ pathname }: URL, { ok, headers }: Response): void => {
    if (ok && pathname.endsWith("/api/v1/cluster/export"))
      founding_id = headers.get("x-founding-id") ?? undefined;
  };
  const { cluster } = clientFor({ ...flags, onAnswer });
  let lines = 0;
  let bytes = 0;
  async function* text(report: (state: string) => void): AsyncGenerator<string> {
    for await (const line of cluster.export(flags.stale ? { consistency: "stale" } : {})) {
      requireRoom?.(line.length);
      lines++;
      bytes += Buffer.byteLength(line) + 1;
      report(megabytes(bytes));
      yield `${line}\n`;
    }
  }
  await orProblem(
    "The export failed",
    withProgress("Exporting", (report) => save(file, text(report))),
  );
  return { lines, bytes, founding_id };
}

export async function exportTo(file: string, flags: ExportFlags): Promise<void> {
  if (file === "-" && process.stdout.isTTY)
    throw new UsageProblem("An export has secrets: name a file for it.");
  const { lines, bytes } = await saveExport(file, flags);
  if (isPipe(file)) return;
  if (flags.json) printJson({ file, lines, bytes });
  else print(`${file} has ${lines} lines, ${megabytes(bytes)}.`);
}

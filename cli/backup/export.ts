/** `troika export`: saves a cluster's data as a JSON Lines file. */
import { randomUUID } from "node:crypto";
import { createWriteStream, renameSync, rmSync } from "node:fs";
import { stat } from "node:fs/promises";
import { join } from "node:path";
import { pipeline } from "node:stream/promises";
import { Problem, UsageProblem } from "../../process/problem.ts";
import { sentence } from "../../process/sentence.ts";
import { describeWriteError, isSystemError } from "../../process/system-error.ts";
import { ClientError } from "../../src/client/index.ts";
import { megabytes } from "../../src/util/bytes.ts";
import { orProblem } from "../connection/errors.ts";
import type { TargetFlags } from "../connection/flags.ts";
import { clientFor } from "../connection/target.ts";
import { print, printJson, protectOutput } from "../terminal/output.ts";
import { withProgress } from "../terminal/progress.ts";
import { isPipe } from "./export-file.ts";
import type { RequireSpace } from "./host-reserve.ts";

/**
 * Writes an export to a file, a pipe or stdout. A file is replaced atomically, so a failure leaves the
 * previous export intact. Only its owner can read it, because it contains private inputs.
 */
export async function saveLines(
  file: string,
  lines: AsyncIterable<string>,
  requireSpace?: RequireSpace,
): Promise<void> {
  async function* withNewlines(): AsyncGenerator<string> {
    for await (const line of lines) {
      requireSpace?.(line.length);
      yield `${line}\n`;
    }
  }
  const text = withNewlines();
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

/** Metadata about the cluster, taken from the export's response headers. */
export interface Origin {
  /**
   * The backup's timestamp. It comes from the leader's clock, so that machines sharing a backup directory
   * agree on the date.
   */
  readonly created_at: string;
  readonly founding_id: string | undefined;
  /** The ID of the export that the cluster was restored from, if any. */
  readonly imported: string | undefined;
  /** The backups that have been reported to the cluster, newest first. */
  readonly reported: readonly { readonly folder_id: string; readonly time: number }[];
}

function originIn(headers: Headers): Origin {
  const reports = (headers.get("x-reported-backups") ?? "").matchAll(/([\w-]+)@(\d+)/g);
  return {
    created_at: new Date(Date.parse(headers.get("date") ?? "") || Date.now()).toISOString(),
    founding_id: headers.get("x-founding-id") ?? undefined,
    imported: headers.get("x-imported-export") ?? undefined,
    reported: Array.from(reports, ([, directoryId = "", time]) => ({
      folder_id: directoryId,
      time: Number(time),
    })),
  };
}

interface Fetched<Taken> {
  readonly taken: Taken;
  readonly origin: Origin;
  readonly lines: number;
  readonly bytes: number;
}

type Take<Taken> = (lines: AsyncIterable<string>) => Promise<Taken>;

/**
 * Passes the lines of a new export to `take`. If the export breaks off, we start over once. A replica that has
 * met a damaged record declines the second request, so that either succeeds at another replica or explains
 * the failure.
 */
export async function fetchExport<Taken>(flags: ExportFlags, take: Take<Taken>): Promise<Fetched<Taken>> {
  try {
    return await fetchOnce(flags, take);
  } catch (error) {
    const brokeOff =
      error instanceof ClientError && error.code === "unexpected-answer" && error.status === 200;
    if (!brokeOff) throw error;
    return fetchOnce(flags, take);
  }
}

async function fetchOnce<Taken>(flags: ExportFlags, take: Take<Taken>): Promise<Fetched<Taken>> {
  let origin = originIn(new Headers());
  const onResponse = ({ pathname }: URL, { ok, headers }: Response): void => {
    if (ok && pathname.endsWith("/api/v1/cluster/export")) origin = originIn(headers);
  };
  const { cluster } = clientFor({ ...flags, onAnswer: onResponse });
  let [lines, bytes] = [0, 0];
  async function* counted(report: (state: string) => void): AsyncGenerator<string> {
    for await (const line of cluster.export(flags.stale ? { consistency: "stale" } : {})) {
      lines++;
      bytes += Buffer.byteLength(line) + 1;
      report(megabytes(bytes));
      yield line;
    }
  }
  const taken = await withProgress("Exporting", (report) => take(counted(report)));
  return { taken, origin, lines, bytes };
}

export async function exportTo(file: string, flags: ExportFlags): Promise<void> {
  if (file === "-" && process.stdout.isTTY)
    throw new UsageProblem("An export contains private inputs. Specify a file, or redirect the output.");
  if (file !== "-" && (await stat(file).catch(() => undefined))?.isDirectory())
    throw new Problem(
      `${file} is a directory. Specify a file, such as ${join(file, "export.jsonl")}, or use \`troika backup\` to save both data and files in a directory.`,
    );
  // We can't take back what we have written to a pipe.
  const fetch = file === "-" || isPipe(file) ? fetchOnce : fetchExport;
  const { lines, bytes } = await orProblem(
    "The export failed",
    fetch(flags, (lines) => saveLines(file, lines)).catch((error: unknown) => {
      // Report the user's path, since the original error refers to our temporary file.
      throw isSystemError(error) && error.syscall === "open"
        ? new Problem(sentence(describeWriteError(error, file)))
        : error;
    }),
  );
  if (isPipe(file)) return;
  if (flags.json) printJson({ file, lines, bytes });
  else print(`Exported ${lines} lines (${megabytes(bytes)}) to ${file}.`);
}

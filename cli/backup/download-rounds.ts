/** Decides in which order a backup downloads its files, and when it gives up on the unreadable ones. */

import { setTimeout as sleep } from "node:timers/promises";
import { backoff } from "../../src/client/backoff.ts";
import { ClientError } from "../../src/client/index.ts";
import type { FileRecord } from "../../src/state-machine/file-records.ts";
import { type Transfer, transferEach } from "./file-copy.ts";

/**
 * Why a file is missing from a backup: the cluster deleted it after the export, or the file store lost or
 * corrupted it. An error means only that the file couldn't be read, and says nothing about its contents.
 */
export type MissingReason = "deleted" | "lost" | "damaged" | ClientError;

export type AttemptOptions = Transfer & { readonly retry_for_ms?: number };
type Attempt = (file: FileRecord, options: AttemptOptions) => Promise<MissingReason | undefined>;

export const RETRY_MS = 2_000;
const LARGE_BYTES = 2 ** 24;
/** How long we keep trying while no file can be read. All files share this period. */
const PATIENCE_MS = 120_000;
const ROUND_BACKOFF = { first_ms: 500, max_ms: 15_000 };

/**
 * Shuffles the files, and moves those that the last backup is missing to the end. A fault often affects files
 * of the same age, and a long run of them would use up our patience before we reach the readable ones.
 */
function inDownloadOrder(files: readonly FileRecord[], lacked: ReadonlySet<string>): readonly FileRecord[] {
  return files
    .map((file) => ({ file, rank: Number(lacked.has(file.file_id)) + Math.random() }))
    .sort((one, other) => one.rank - other.rank)
    .map(({ file }) => file);
}

/**
 * Attempts each file, and retries the unreadable ones in later rounds, so that they can't delay the others.
 * Gives up once no file could be read for {@link PATIENCE_MS}.
 * @returns The reason for each file that is still missing. For a file that we never reached, it is the latest error.
 */
export async function inRounds(
  files: readonly FileRecord[],
  lacked: ReadonlySet<string>,
  attempt: Attempt,
): Promise<Map<string, MissingReason>> {
  const absent = new Map<string, MissingReason>();
  let left = inDownloadOrder(files, lacked);
  let outage: { readonly since: number; readonly error: ClientError } | undefined;
  const finalError = (): ClientError | undefined =>
    outage && Date.now() - outage.since >= PATIENCE_MS ? outage.error : undefined;
  const attemptOnce = async (file: FileRecord, transfer: Transfer): Promise<MissingReason | undefined> => {
    // Keep retrying a large file, because the next round would restart its download from the beginning. But
    // while one file after another fails, don't wait for each of them.
    const retry = outage ? { retry_for_ms: 0 } : file.bytes <= LARGE_BYTES && { retry_for_ms: RETRY_MS };
    const reason = await attempt(file, { ...transfer, ...retry });
    if (reason instanceof ClientError) outage = { since: outage?.since ?? Date.now(), error: reason };
    // The cluster knows that a file is deleted without asking the store.
    else if (reason !== "deleted") outage = undefined;
    return reason;
  };
  for (let round = 0; left.length > 0 && finalError() === undefined; round++) {
    if (round > 0) await sleep(backoff(round - 1, ROUND_BACKOFF));
    await transferEach(round === 0 ? "Downloading files" : "Retrying files", left, async (file, transfer) => {
      const error = finalError();
      const reason = error ? (absent.get(file.file_id) ?? error) : await attemptOnce(file, transfer);
      if (reason === undefined) absent.delete(file.file_id);
      else absent.set(file.file_id, reason);
    });
    left = left.filter(({ file_id }) => absent.get(file_id) instanceof ClientError);
  }
  return absent;
}

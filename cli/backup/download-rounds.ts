/** Decides in which order a backup downloads its files, and when it gives up on the unreadable ones. */

import { setTimeout as sleep } from "node:timers/promises";
import { backoff } from "../../src/client/backoff.ts";
import { noResponse } from "../../src/client/errors.ts";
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
/**
 * How many downloads must fail in a row before we skip files that we haven't tried. A few stalls can use up
 * our patience, although most files are readable.
 */
const OUTAGE_FAILURES = 48;
/** After this many failures in a row, we stop retrying each file on its own. */
const HURRY_AFTER_FAILURES = 4;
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

/** The downloads that have failed since the last one that reached the store. */
interface Outage {
  readonly since: number;
  readonly failures: number;
}

/**
 * Keeps retrying a large file, because the next round would restart its download from the beginning. During an
 * outage we don't wait for each file, but a large one may still resume a download that is making progress.
 */
function retryOptions({ bytes }: FileRecord, failures = 0): { readonly retry_for_ms?: number } {
  if (bytes > LARGE_BYTES) return failures < HURRY_AFTER_FAILURES ? {} : { retry_for_ms: RETRY_MS };
  return { retry_for_ms: failures < HURRY_AFTER_FAILURES ? RETRY_MS : 0 };
}

/**
 * Attempts each file, and retries the unreadable ones in later rounds, so that they can't delay the others.
 * Gives up once no file could be read for {@link PATIENCE_MS}, but skips files that it hasn't tried only after
 * {@link OUTAGE_FAILURES} failures in a row.
 * @returns The reason for each file that is still missing.
 */
export async function inRounds(
  files: readonly FileRecord[],
  lacked: ReadonlySet<string>,
  attempt: Attempt,
): Promise<Map<string, MissingReason>> {
  const absent = new Map<string, MissingReason>();
  const left = new Set(inDownloadOrder(files, lacked));
  let outage: Outage | undefined;
  const isWorthTrying = ({ file_id }: FileRecord): boolean =>
    outage === undefined ||
    Date.now() - outage.since < PATIENCE_MS ||
    (!absent.has(file_id) && outage.failures < OUTAGE_FAILURES);
  for (let round = 0; [...left].some(isWorthTrying); round++) {
    if (round > 0) await sleep(backoff(round - 1, ROUND_BACKOFF));
    await transferEach(
      round === 0 ? "Downloading files" : "Retrying files",
      [...left],
      async (file, transfer) => {
        if (!isWorthTrying(file)) return;
        const reason = await attempt(file, { ...transfer, ...retryOptions(file, outage?.failures) });
        if (reason === undefined) absent.delete(file.file_id);
        else absent.set(file.file_id, reason);
        left.delete(file);
        if (reason instanceof ClientError) {
          // It goes to the end, so that the next round starts with any files that this one skips.
          left.add(file);
          outage = { since: outage?.since ?? Date.now(), failures: (outage?.failures ?? 0) + 1 };
          return;
        }
        // The cluster knows that a file is deleted without asking the store.
        if (reason !== "deleted") outage = undefined;
      },
    );
  }
  const untried = noResponse("it wasn't tried, because the other downloads kept failing");
  for (const { file_id } of left) if (!absent.has(file_id)) absent.set(file_id, untried);
  return absent;
}

/** Tracks total file usage and enforces its limits. */

import type { FileAmount, FileRecord, FileUsage } from "../file-records.ts";
import { type Refused, refused } from "../outcomes.ts";

/**
 * When checking a token's quota, we ignore other tokens' unfinished uploads, up to this multiple of the
 * limit. That covers everything that a single token can reserve. Anything beyond it does count, so that many
 * tokens together can't fill the replicas with records.
 */
const DISREGARDED_MAX = 1.25;

const isLive = (file: FileRecord | undefined): number =>
  Number(file !== undefined && file.state !== "deleted");
const isUnfinished = (file: FileRecord | undefined): number => Number(file?.unfinished === true);
const isUndeleted = (file: FileRecord | undefined): number => Number(file?.undeleted === true);

/**
 * Returns the usage after a file's record changes from `before` to `after`. Pass undefined for a record that
 * doesn't exist.
 */
export function usageAfter(
  usage: FileUsage | undefined,
  before: FileRecord | undefined,
  after: FileRecord | undefined,
): FileUsage {
  const { files = 0, bytes = 0, unfinished = [], undeleted = 0, error } = usage ?? {};
  const { bytes: size = 0, owner = "" } = after ?? before ?? {};
  const more = isLive(after) - isLive(before);
  const begun = isUnfinished(after) - isUnfinished(before);
  const own = begun === 0 ? undefined : unfinishedOf(usage, owner);
  const uploads =
    own === undefined
      ? unfinished
      : [
          ...unfinished.filter((one) => one.owner !== owner),
          { owner, files: own.files + begun, bytes: own.bytes + begun * size },
        ].filter((one) => one.files > 0);
  const stuck = undeleted + isUndeleted(after) - isUndeleted(before);
  return {
    files: files + more,
    bytes: bytes + more * size,
    ...(uploads.length > 0 && { unfinished: uploads }),
    ...(stuck > 0 && { undeleted: stuck, ...(error !== undefined && { error }) }),
  };
}

/** Sums the unfinished uploads of one token, or of all tokens. */
export function unfinishedOf(usage: FileUsage | undefined, owner?: string): FileAmount {
  const counted = (usage?.unfinished ?? []).filter((one) => owner === undefined || one.owner === owner);
  const sum = (unit: keyof FileAmount) => counted.reduce((total, one) => total + one[unit], 0);
  return { files: sum("files"), bytes: sum("bytes") };
}

/** Returns an error if another upload of this size by `owner` would exceed the file limits. */
export function limitRefusal(
  usage: FileUsage | undefined,
  { owner = "", bytes }: Pick<FileRecord, "owner" | "bytes">,
  limits: FileAmount,
): Refused | undefined {
  const [all, own] = [unfinishedOf(usage), unfinishedOf(usage, owner)];
  const used = (unit: keyof FileAmount) =>
    (usage?.[unit] ?? 0) - Math.min(all[unit] - own[unit], DISREGARDED_MAX * limits[unit]);
  const uploads = own.files === 0 ? "" : `this token's unfinished uploads (${own.files}) or `;
  const remedy = `delete ${uploads}finished tasks that you no longer need, or raise`;
  if (used("files") >= limits.files)
    return refused("file-limit", `the cluster has too many files: ${remedy} MAX_FILES`);
  if (used("bytes") + bytes <= limits.bytes) return undefined;
  return refused(
    "file-limit",
    `there is not enough file storage for ${bytes} more bytes: ${remedy} FILE_STORAGE_MB`,
  );
}

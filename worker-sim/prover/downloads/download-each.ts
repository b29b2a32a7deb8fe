/** Decides which of a task's or a circuit's files are downloaded at the same time. */
import { forEachConcurrently } from "../../../src/util/concurrently.ts";
import type { ArtifactCache } from "../../artifacts/cache.ts";

/** Each file costs a round trip, each parent costs up to two, and a task can have 256 parents. */
export const CONCURRENT_REQUESTS = 16;
/** Larger files would only compete for bandwidth, and could all fall below the minimum speed. */
const SMALL_BYTES = 2 ** 20;

/**
 * Downloads the small files concurrently, and then the large ones in turn. On a nearly full disk, all files
 * take turns, because the space of an unfinished download is counted both as claimed and as used.
 *
 * Every download has stopped by the time this settles, so the caller may remove their directory.
 */
export async function downloadEach<File extends { readonly bytes: number }>(
  cache: ArtifactCache,
  files: readonly File[],
  download: (file: File, failed: AbortSignal) => Promise<void>,
): Promise<void> {
  const small = files.filter(({ bytes }) => bytes <= SMALL_BYTES);
  const concurrent = small.length > 1 && (await cache.hasAmpleSpace()) ? small : [];
  await forEachConcurrently(concurrent, CONCURRENT_REQUESTS, download);
  await forEachConcurrently(
    files.filter((file) => !concurrent.includes(file)),
    1,
    download,
  );
}

/**
 * Tracks this process's holds. A hold keeps an uploaded file stored until a task, result or circuit refers to
 * it. When a request is rejected, we release only the holds recorded here, because any others on the same
 * file belong to someone else.
 */
import { ClientError } from "./errors.ts";

type Release = (keepMs: number | undefined) => Promise<void>;

/**
 * Bounds the table, which would grow forever if this process uploads files that another one submits. Any
 * holds that we drop still expire in the cluster.
 */
const FILES_MAX = 10_000;
const HOLDS_MAX = 1_000;
const holds = new Map<string, Release[]>();

/**
 * The objects that `upload` returned after adding a hold, until a submission uses them. Any other reference to
 * a file, such as one in a stored body, has no hold that we could tell from those of other tasks.
 */
export const freshUploads = new WeakSet<object>();

export function trackHold(fileId: string, release: Release): void {
  holds.set(fileId, [...(holds.get(fileId) ?? []).slice(1 - HOLDS_MAX), release]);
  const [oldest] = holds.keys();
  if (holds.size > FILES_MAX && oldest !== undefined) holds.delete(oldest);
}

function take(fileId: string): Release | undefined {
  const release = holds.get(fileId)?.pop();
  if (holds.get(fileId)?.length === 0) holds.delete(fileId);
  return release;
}

/**
 * Releases one hold on each file. This never rejects, because the caller already has an outcome to report and
 * holds eventually expire anyway.
 *
 * @param keepMs Overrides the upload's `keep_ms` option.
 */
export async function releaseHolds(fileIds: Iterable<string>, keepMs?: number): Promise<void> {
  for (const release of Array.from(fileIds, take)) {
    const failure = await release?.(keepMs).catch((error: unknown) => error);
    if (failure instanceof ClientError && failure.retryable) return;
  }
}

/**
 * Returns the distinct file IDs in a request's map of files. Returns an empty list if we aren't tracking any
 * holds.
 */
export function idsOf(files: unknown): readonly string[] {
  if (holds.size === 0) return [];
  const ids = Object.values(Object(files)).map((file) => Object(file).file_id);
  return [...new Set(ids.filter((fileId) => typeof fileId === "string"))];
}

/**
 * Stops tracking one hold on each file, either because the cluster accepted a request that uses the file, or
 * because the caller is releasing the hold explicitly.
 */
export function forgetHolds(fileIds: readonly string[]): void {
  for (const fileId of fileIds) take(fileId);
}

/** Returns the IDs of the fresh uploads in a task's map of files, whose holds now belong to that task. */
export function claimUploads(files: unknown): readonly string[] {
  const fresh = Object.values(Object(files)).filter((file) => freshUploads.delete(Object(file)));
  return [...new Set(fresh.map((file) => Object(file).file_id))];
}

/**
 * Awaits a request that refers to these files. Their holds are consumed if it succeeds, released if it is
 * rejected, and kept if it can be retried.
 *
 * @param unused Returns the files whose holds the request left unused, although it succeeded.
 */
export async function settleHoldsAfter<Result>(
  fileIds: readonly string[],
  request: Promise<Result>,
  unused: () => readonly string[] = () => [],
): Promise<Result> {
  try {
    const response = await request;
    forgetHolds(fileIds.filter((fileId) => !unused().includes(fileId)));
    await releaseHolds(unused(), 0);
    return response;
  } catch (error) {
    await releaseIfRefused(fileIds, error);
    throw error;
  }
}

async function releaseIfRefused(fileIds: readonly string[], error: unknown): Promise<void> {
  // A response such as a login page doesn't mean that the request is invalid, so keep the holds for a retry.
  if (
    error instanceof ClientError &&
    !error.retryable &&
    (error.code !== "unexpected-answer" || error.status === 413)
  )
    await releaseHolds(fileIds);
}

/** Like {@link settleHoldsAfter}, but for a batch, whose items are accepted or rejected individually. */
export async function settleBatchHoldsAfter<
  Result extends {
    readonly items: readonly {
      readonly index: number;
      readonly problem?: { readonly retryable?: boolean } | undefined;
    }[];
  },
>(
  items: readonly unknown[],
  request: Promise<Result>,
  unused: (index: number) => readonly string[],
): Promise<Result> {
  if (holds.size === 0 || !Array.isArray(items)) return request;
  const named = items.map((item) => idsOf(Object(item).files));
  const response = await request.catch(async (error: unknown) => {
    await releaseIfRefused(named.flat(), error);
    throw error;
  });
  const accepted = response.items.filter(({ problem }) => problem === undefined);
  const rejected = response.items.filter(({ problem }) => problem !== undefined && !problem.retryable);
  forgetHolds(
    accepted.flatMap(({ index }) => named[index]?.filter((id) => !unused(index).includes(id)) ?? []),
  );
  await releaseHolds(
    accepted.flatMap(({ index }) => unused(index)),
    0,
  );
  await releaseHolds(rejected.flatMap(({ index }) => named[index] ?? []));
  return response;
}

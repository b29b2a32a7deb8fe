/**
 * Tracks this process's holds. A hold keeps an uploaded file stored until a task, result or circuit refers to
 * it. When a request is rejected, we release only the holds recorded here, because any others on the same
 * file belong to someone else.
 */
import { ClientError } from "./errors.ts";

interface Hold {
  release(keepMs: number | undefined): Promise<void>;
  /** Whether the upload had the caller's idempotency key, so that it may be a replay that added no hold. */
  readonly has_key: boolean;
}

/**
 * Bounds the table, which would grow forever if this process uploads files that another one submits. Any
 * holds that we drop still expire in the cluster.
 */
const FILES_MAX = 10_000;
const HOLDS_MAX = 1_000;
const holds = new Map<string, Hold[]>();

export function trackHold(fileId: string, hold: Hold): void {
  holds.set(fileId, [...(holds.get(fileId) ?? []).slice(1 - HOLDS_MAX), hold]);
  const [oldest] = holds.keys();
  if (holds.size > FILES_MAX && oldest !== undefined) holds.delete(oldest);
}

function take(fileId: string): Hold | undefined {
  const hold = holds.get(fileId)?.pop();
  if (holds.get(fileId)?.length === 0) holds.delete(fileId);
  return hold;
}

/**
 * Releases one hold on each file. This never rejects, because the caller already has an outcome to report and
 * holds eventually expire anyway.
 *
 * @param keepMs Overrides the upload's `keep_ms` option.
 */
export async function releaseHolds(fileIds: Iterable<string>, keepMs?: number): Promise<void> {
  for (const hold of Array.from(fileIds, take)) {
    const failure = await hold?.release(keepMs).catch((error: unknown) => error);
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

/** Releases one hold on each file after a request that consumed none, if we are sure that we placed it. */
function releaseUnused(fileIds: readonly string[]): Promise<void> {
  const doubtful = new Set(fileIds.filter((fileId) => holds.get(fileId)?.some(({ has_key }) => has_key)));
  forgetHolds(fileIds.filter((fileId) => doubtful.has(fileId)));
  return releaseHolds(
    fileIds.filter((fileId) => !doubtful.has(fileId)),
    0,
  );
}

/**
 * Awaits a request that refers to these files. Their holds are consumed if it succeeds, released if it is
 * rejected, and kept if it can be retried.
 *
 * @param isUnused Whether the request succeeded without consuming the holds.
 */
export async function settleHoldsAfter<Result>(
  fileIds: readonly string[],
  request: Promise<Result>,
  isUnused?: () => boolean,
): Promise<Result> {
  try {
    const response = await request;
    if (isUnused?.()) await releaseUnused(fileIds);
    else forgetHolds(fileIds);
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
  isUnused: (index: number) => boolean,
): Promise<Result> {
  if (holds.size === 0 || !Array.isArray(items)) return request;
  const named = items.map((item) => idsOf(Object(item).files));
  const response = await request.catch(async (error: unknown) => {
    await releaseIfRefused(named.flat(), error);
    throw error;
  });
  const of = (wanted: (item: Result["items"][number]) => boolean) =>
    response.items.filter(wanted).flatMap(({ index }) => named[index] ?? []);
  forgetHolds(of(({ problem, index }) => problem === undefined && !isUnused(index)));
  await releaseUnused(of(({ problem, index }) => problem === undefined && isUnused(index)));
  await releaseHolds(of(({ problem }) => problem !== undefined && !problem.retryable));
  return response;
}

/**
 * Tracks this process's holds. A hold keeps an uploaded file stored until a task, result or circuit refers to
 * it. When a request is rejected, we release only the holds recorded here, because any others on the same
 * file belong to someone else.
 */
import { ClientError } from "./errors.ts";

type Release = (keep_ms: number | undefined) => Promise<void>;

/**
 * Bounds the table, which would grow forever if this process uploads files that another one submits. Any
 * holds that we drop still expire in the cluster.
 */
const FILES_MAX = 10_000;
const HOLDS_MAX = 1_000;
const holds = new Map<string, Release[]>();

export function noteHold(file_id: string, release: Release): void {
  holds.set(file_id, [...(holds.get(file_id) ?? []).slice(1 - HOLDS_MAX), release]);
  const [oldest] = holds.keys();
  if (holds.size > FILES_MAX && oldest !== undefined) holds.delete(oldest);
}

function take(file_id: string): Release | undefined {
  const release = holds.get(file_id)?.pop();
  if (holds.get(file_id)?.length === 0) holds.delete(file_id);
  return release;
}

/**
 * Releases one hold on each file. This never rejects, because the caller already has an error to report and
 * holds eventually expire anyway.
 *
 * @param keep_ms Overrides the `keep_ms` that was passed to the upload.
 */
export async function releaseHolds(file_ids: Iterable<string>, keep_ms?: number): Promise<void> {
  const releases = Array.from(file_ids, take);
  for (const release of releases) {
    const failure = await release?.(keep_ms).catch((error: unknown) => error);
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
  return [...new Set(ids.filter((file_id) => typeof file_id === "string"))];
}

/**
 * Stops tracking one hold on each file, either because the cluster accepted a request that uses the file, or
 * because the caller is releasing the hold explicitly.
 */
export function holdsTaken(file_ids: readonly string[]): void {
  for (const file_id of file_ids) take(file_id);
}

/**
 * Awaits a request that refers to these files. Their holds are consumed if it succeeds, released if it is
 * rejected, and kept if it can be retried.
 */
export async function naming<Answer>(file_ids: readonly string[], request: Promise<Answer>): Promise<Answer> {
  try {
    const answer = await request;
    holdsTaken(file_ids);
    return answer;
  } catch (error) {
    await releaseIfRefused(file_ids, error);
    throw error;
  }
}

async function releaseIfRefused(file_ids: readonly string[], error: unknown): Promise<void> {
  // A response such as a login page doesn't mean that the request is invalid, so keep the holds for a retry.
  if (
    error instanceof ClientError &&
    !error.retryable &&
    (error.code !== "unexpected-answer" || error.status === 413)
  )
    await releaseHolds(file_ids);
}

/** Like {@link naming}, but for a batch, whose items are accepted or rejected individually. */
export async function namingEach<
  Answer extends {
    readonly items: readonly {
      readonly index: number;
      readonly problem?: { readonly retryable?: boolean } | undefined;
    }[];
  },
>(items: readonly unknown[], request: Promise<Answer>): Promise<Answer> {
  if (holds.size === 0 || !Array.isArray(items)) return request;
  const named = items.map((item) => idsOf(Object(item).files));
  const answer = await request.catch(async (error: unknown) => {
    await releaseIfRefused(named.flat(), error);
    throw error;
  });
  const of = (wanted: (item: Answer["items"][number]) => boolean) =>
    answer.items.filter(wanted).flatMap(({ index }) => named[index] ?? []);
  holdsTaken(of(({ problem }) => problem === undefined));
  await releaseHolds(of(({ problem }) => problem !== undefined && !problem.retryable));
  return answer;
}

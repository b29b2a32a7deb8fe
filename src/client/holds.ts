/**
 * The holds that uploads of this process have put on files, and that no task, result or circuit has taken over. Only these are
 * released after a refusal: any other hold of the same file keeps it for somebody else.
 */
import { ClientError } from "./errors.ts";

type Release = (keep_ms: number | undefined) => Promise<void>;

/** A program may upload files that another one names. Holds that are forgotten here expire in the cluster. */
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
 * Ends one hold of each file. Never rejects: the caller has another error to report, and a hold also ends by itself.
 *
 * @param keep_ms by default that of the upload
 */
export async function releaseHolds(file_ids: Iterable<string>, keep_ms?: number): Promise<void> {
  const releases = Array.from(file_ids, take);
  for (const release of releases) {
    const failure = await release?.(keep_ms).catch((error: unknown) => error);
    if (failure instanceof ClientError && failure.retryable) return;
  }
}

/** Returns the ids of the files that a request names. @param files the request's files by name */
export function idsOf(files: unknown): readonly string[] {
  if (holds.size === 0) return [];
  const ids = Object.values(Object(files)).map((file) => Object(file).file_id);
  return [...new Set(ids.filter((file_id) => typeof file_id === "string"))];
}

/** Forgets one hold of each file, because the cluster has accepted a request that names it. */
export function holdsTaken(file_ids: readonly string[]): void {
  for (const file_id of file_ids) take(file_id);
}

/**
 * Awaits the answer to a request that names these files, and settles their holds. After a retryable error they stay for
 * the repeat.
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
  // A login page says nothing about the request, so the holds stay for a repeat.
  if (
    error instanceof ClientError &&
    !error.retryable &&
    (error.code !== "unexpected-answer" || error.status === 413)
  )
    await releaseHolds(file_ids);
}

/** Like {@link naming} for a batch, whose items are accepted or refused one by one. */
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

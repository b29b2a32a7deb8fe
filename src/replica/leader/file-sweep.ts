/**
 * Removes deleted files from the file store. The deletion is committed to the log first, and the file's
 * record is kept until the store confirms it. A new leader can therefore resume the sweep, and it is harmless
 * if the old one is still running it.
 */
import { NO_STORE } from "../../files/index.ts";
import { deleteParts } from "../../files/parts.ts";
import { reasonOf } from "../../files/requests.ts";
import type { FileStore } from "../../files/store.ts";
import { LazyTimer } from "../../runtime/lazy-timer.ts";
import { sleep } from "../../runtime/timers.ts";
import { SETTLED_AFTER_MS } from "../../state-machine/apply/files.ts";
import type { FileCommandBody, FileRecord } from "../../state-machine/file-records.ts";
import { log } from "../../telemetry/log.ts";

export const SWEPT_FILES_MAX = 20;
const ERROR_LENGTH_MAX = 200;
/** After this long, a sweep reports what it has done, and leaves the remaining files to the next one. */
const SWEEP_MS = 10_000;
/** After this long, a sweep stops waiting for a file, and continues with the others. */
const SLOW_MS = 2_000;
/** The pause after a file's deletion has failed, so that we don't flood a store that is down. */
const FAILURE_PAUSE_MS = 1_000;

/**
 * Whether an earlier sweep already deleted the file's objects, so that this one is only checking for parts
 * that arrived late. If the cluster has since grown from a single host, it may no longer have a store to
 * check.
 */
function wasEmptied({ due, closed_at = 0, undeleted }: FileRecord): boolean {
  return !undeleted && due === closed_at + SETTLED_AFTER_MS;
}

interface Swept {
  readonly file_id: string;
  readonly emptied: boolean;
  readonly error?: string;
}

/** Deletes a file's objects, unless only its holds are due. Never rejects. */
async function sweepFile(store: FileStore | undefined, file: FileRecord): Promise<Swept> {
  const { file_id, state } = file;
  if (state !== "deleted") return { file_id, emptied: false };
  try {
    if (store === undefined && !wasEmptied(file)) throw new Error(NO_STORE);
    return { file_id, emptied: store === undefined || (await deleteParts(store, file_id)) };
  } catch (error) {
    log({
      level: "warn",
      replica: "leader",
      message: "could not delete a file, will retry",
      file_id,
      error: String(error),
    });
    return { file_id, emptied: false, error: reasonOf(error).slice(0, ERROR_LENGTH_MAX) };
  }
}

function commandFor(began: number, swept: readonly Swept[]): FileCommandBody {
  const error = swept.findLast((file) => file.error !== undefined)?.error;
  return {
    type: "sweep-files",
    began,
    files: swept.map(({ error, ...file }) => ({ ...file, ...(error !== undefined && { failed: true }) })),
    ...(error !== undefined && { error }),
  };
}

/** Waits for a deletion, but resolves to undefined after {@link SLOW_MS}. */
function unlessSlow(deletion: Promise<Swept>): Promise<Swept | undefined> {
  return new Promise((resolve) => {
    const timer = new LazyTimer(() => resolve(undefined));
    timer.set(SLOW_MS);
    void deletion.finally(() => timer.stop()).then(resolve);
  });
}

interface SlowDeletion {
  readonly file_id: string;
  /** When its sweep began. The result says nothing about parts that arrived later. */
  readonly began: number;
  readonly deletion: Promise<Swept>;
  result?: Swept;
}

/**
 * Sweeps files one at a time, to leave enough of the Durable Object's six connections for calls to peers. One
 * slow deletion may continue in the background, so that it doesn't hold up the others. Its file remains due
 * until a later sweep reports the result.
 */
export class FileSweeper {
  #slow: SlowDeletion | undefined;

  /**
   * Returns the command that records the results, or undefined after waiting in vain for the slow deletion.
   * Never rejects.
   */
  async sweep(
    store: FileStore | undefined,
    due: readonly FileRecord[],
    began: number,
  ): Promise<FileCommandBody | undefined> {
    const slow = this.#slow;
    const others = due.filter(({ file_id }) => file_id !== slow?.file_id);
    if (slow !== undefined && (slow.result !== undefined || others.length === 0)) {
      const result = await unlessSlow(slow.deletion);
      if (result === undefined) return undefined;
      this.#slow = undefined;
      return commandFor(slow.began, [result]);
    }
    const swept: Swept[] = [];
    const deadline = Date.now() + SWEEP_MS;
    let hasFailed = false;
    for (const file of others) {
      if (hasFailed && file.state === "deleted") await sleep(FAILURE_PAUSE_MS);
      // Also stop once the slow deletion has ended, so that another one can take its place.
      if (swept.length > 0 && (Date.now() >= deadline || this.#slow?.result !== undefined)) break;
      const result = await this.#resultOf(file, sweepFile(store, file), began);
      if (result !== undefined) swept.push(result);
      if (file.state === "deleted") hasFailed = store !== undefined && result?.error !== undefined;
    }
    return swept.length === 0 && this.#slow !== undefined ? undefined : commandFor(began, swept);
  }

  /** Waits for a deletion. Returns undefined if it has moved to the background instead. */
  async #resultOf(
    { file_id }: FileRecord,
    deletion: Promise<Swept>,
    began: number,
  ): Promise<Swept | undefined> {
    if (this.#slow !== undefined) return deletion;
    const result = await unlessSlow(deletion);
    if (result !== undefined) return result;
    const slow: SlowDeletion = { file_id, began, deletion };
    void deletion.then((late) => {
      slow.result = late;
    });
    this.#slow = slow;
    return undefined;
  }
}

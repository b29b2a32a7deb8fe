/** Fetches and saves the results of `submit --each`. Saves for different tasks may run concurrently. */
import { Problem } from "../../process/problem.ts";
import { sentence } from "../../process/sentence.ts";
import { describeError } from "../../process/system-error.ts";
import type { TaskView } from "../../src/api/tasks.ts";
import { type Client, ClientError } from "../../src/client/index.ts";
import { explainError } from "../connection/errors.ts";
import { DecryptionFailed, proofFiles, saveResult, verifyingKeyOf } from "./result.ts";
import type { ResultDirectory, ResultName } from "./result-directory.ts";
import type { IdentityFlag } from "./sealing.ts";

interface SaverParts {
  readonly client: Client;
  readonly results: ResultDirectory;
  readonly keys: IdentityFlag;
  readonly signal: AbortSignal;
  persist<Result>(call: () => Promise<Result>): Promise<Result>;
}

/** Larger results are saved one at a time, so that a nearly full disk doesn't fill up with partial downloads. */
const SMALL_RESULT_BYTES = 2 ** 20;
/** How long we reuse a verifying key. A deployment can replace a built-in circuit's key during the run. */
const KEY_MS = 5_000;

/** Explains why a result couldn't be saved. Throws the error if it would affect other results too. */
function reasonOf(error: unknown, path: string): string {
  if (error instanceof DecryptionFailed) return error.message;
  if (error instanceof ClientError && error.code === "file-lost")
    return "the file store has lost the result. Restore it from a backup, or delete the task to prove it again";
  // The task may have been deleted just now.
  if (error instanceof ClientError && error.status === 404) return explainError(error);
  throw error instanceof Error && "syscall" in error
    ? new Problem(sentence(describeError(error, path)))
    : error;
}

export class ResultSaver {
  readonly #parts: SaverParts;
  #lastLarge: Promise<string | undefined> = Promise.resolve(undefined);
  #key: Promise<unknown> | undefined;
  #keyExpiresAt = Number.POSITIVE_INFINITY;

  constructor(parts: SaverParts) {
    this.#parts = parts;
  }

  /** Saves a completed task's result, or returns the reason why only this one can't be saved. */
  save(task: TaskView, input: Omit<ResultName, "task_id">): Promise<string | undefined> {
    const save = (): Promise<string | undefined> =>
      this.#write(task, { ...input, task_id: task.task_id }).then(
        () => undefined,
        (error: unknown) => reasonOf(error, this.#parts.results.pathOf(input.name)),
      );
    if (task.verified === undefined || Object(task.proof).bytes <= SMALL_RESULT_BYTES) return save();
    this.#lastLarge = this.#lastLarge.then(save);
    return this.#lastLarge;
  }

  async #write(task: TaskView, name: ResultName): Promise<void> {
    const { client, results, keys, signal, persist } = this.#parts;
    signal.throwIfAborted();
    if (task.verified === undefined)
      return results.saveFiles(name, proofFiles(task, await this.#keyFor(task)));
    return results.save(name, (directory) => persist(() => saveResult(client, task, directory, keys)));
  }

  #keyFor(task: TaskView): Promise<unknown> {
    const { client, persist } = this.#parts;
    const fetchKey = async (): Promise<unknown> => {
      this.#keyExpiresAt = Number.POSITIVE_INFINITY;
      const key = await persist(() => verifyingKeyOf(client, task));
      this.#keyExpiresAt = performance.now() + KEY_MS;
      return key;
    };
    const shared = performance.now() < this.#keyExpiresAt ? this.#key : undefined;
    // Ask again if the earlier request failed, which happens if its task was deleted.
    this.#key = shared?.catch(fetchKey) ?? fetchKey();
    return this.#key;
  }
}

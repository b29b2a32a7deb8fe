/**
 * Records the tasks of `submit --each --seal --as-file`, in one file per input, so that a rerun doesn't encrypt
 * and upload their files again.
 *
 * Releases up to 0.15.0 recorded every sealed input, and saved its request until they knew the task's ID. Their
 * tasks have no fingerprints, so only these entries keep a rerun from proving them twice.
 */

import { hash } from "node:crypto";
import { statSync } from "node:fs";
import { readFile, rename, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import * as z from "zod";
import { Problem } from "../../process/problem.ts";
import { sentence } from "../../process/sentence.ts";
import { describeError, ignoreMissing } from "../../process/system-error.ts";
import { parseExactJson } from "../../src/api/json-file.ts";
import { encodeBody } from "../../src/client/encode.ts";
import { ClientError } from "../../src/client/index.ts";
import type { Sealing } from "../../src/client/sealed.ts";
import { canonicalJson } from "../../src/router/util/digest.ts";

/** Error codes that are specific to one input. Any other rejection would affect the remaining inputs too. */
export const INPUT_REFUSALS: readonly string[] = ["invalid-request", "too-large", "file-not-found"];

export interface Sent {
  readonly body: object;
  readonly idempotency_key: string;
}

type Entry = Sent | { readonly task_id: string };

const entrySchema = z.union([
  z.object({ task_id: z.uuid() }),
  z.object({ body: z.looseObject({}), idempotency_key: z.string() }),
]);

/** Thrown if an input's entry is damaged. The other inputs are unaffected. */
export class DamagedEntry extends Problem {}

export interface Submitting {
  /** Seals the input and builds a new request. */
  prepare(): Promise<Sent>;
  /** Submits the request, and returns the task's ID. */
  send(request: Sent): Promise<string>;
  /** Whether the task has a result or can still get one. */
  isAlive(taskId: string): Promise<boolean>;
}

export class Journal {
  readonly #directory: string;
  readonly #sealing: Sealing;
  /**
   * In-flight submissions by digest, so that identical inputs share a task even when submitted concurrently.
   */
  readonly #inFlight = new Map<string, Promise<string>>();

  constructor(directory: string, sealing: Sealing) {
    this.#directory = directory;
    this.#sealing = sealing;
  }

  /** Returns the task ID for the input with this digest, reusing an earlier run's task if possible. */
  taskOf(digest: string, submitting: Submitting): Promise<string> {
    const taskId =
      this.#inFlight.get(digest) ??
      this.#continue(digest, submitting).finally(() => this.#inFlight.delete(digest));
    this.#inFlight.set(digest, taskId);
    return taskId;
  }

  has(digest: string): boolean {
    return statSync(this.#pathOf(digest), { throwIfNoEntry: false }) !== undefined;
  }

  /**
   * Includes the recipients in the name. A task sealed to other keys might never be proved, or we might be
   * unable to decrypt its result.
   */
  #pathOf(digest: string): string {
    return join(this.#directory, `${hash("sha256", canonicalJson([digest, this.#sealing]))}.sealed`);
  }

  async #continue(digest: string, { prepare, send, isAlive }: Submitting): Promise<string> {
    const path = this.#pathOf(digest);
    const sendAndRecord = async (request: Sent): Promise<string> => {
      const taskId = await send(request);
      await write(path, { task_id: taskId });
      return taskId;
    };
    const entry = await read(path);
    // A saved request may be rejected because its files are gone, or because its options were wrong.
    const earlier =
      entry && ("task_id" in entry ? entry.task_id : await sendAndRecord(entry).catch(unlessRefused));
    if (earlier !== undefined && (await isAlive(earlier))) return earlier;
    return sendAndRecord(await prepare());
  }
}

/** Ignores an error that is specific to one request, so that the caller can build a new one. */
export function unlessRefused(error: unknown): undefined {
  if (!(error instanceof ClientError && INPUT_REFUSALS.includes(error.code))) throw error;
}

async function read(path: string): Promise<Entry | undefined> {
  try {
    const entry: Entry | undefined = await readFile(path).then(parseExactJson, ignoreMissing);
    if (entry === undefined || entrySchema.safeParse(entry).success) return entry;
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw new Problem(sentence(describeError(error, path)));
  }
  throw new DamagedEntry(
    `The journal entry ${path} is damaged, so its task can't be found. Delete it and rerun the command. That input may then be proved twice.`,
  );
}

async function write(path: string, entry: Entry): Promise<void> {
  await writeFile(`${path}.new`, encodeBody(entry), { mode: 0o600, flush: true }).catch((error: Error) => {
    throw new Problem(sentence(describeError(error, dirname(path))));
  });
  await rename(`${path}.new`, path);
}

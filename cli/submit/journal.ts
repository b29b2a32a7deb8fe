/**
 * Records what `submit --each --seal` has submitted. Encryption is randomized, so the cluster can't
 * deduplicate sealed inputs, and a rerun would prove them again. The journal has one file per input, which
 * holds the sealed request until we replace it with the task's ID.
 */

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
import { canonicalJson, sha256Hex } from "../../src/router/util/digest.ts";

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

  async #continue(digest: string, { prepare, send, isAlive }: Submitting): Promise<string> {
    // Include the recipients in the name. A task sealed to other keys might never be proved, or we might be
    // unable to decrypt its result.
    const path = join(this.#directory, `${await sha256Hex(canonicalJson([digest, this.#sealing]))}.sealed`);
    const sendAndRecord = async (request: Sent): Promise<string> => {
      const taskId = await send(request);
      await write(path, { task_id: taskId });
      return taskId;
    };
    const entry = await read(path);
    const earlier =
      entry && ("task_id" in entry ? entry.task_id : await sendAndRecord(entry).catch(unlessRefused));
    if (earlier !== undefined && (await isAlive(earlier))) return earlier;
    const request = await prepare();
    await write(path, request);
    return sendAndRecord(request);
  }
}

/**
 * Ignores the error if the cluster rejects a request saved by an earlier run, so that we can build a new one.
 * The old request's files may be gone, or its options may have been wrong.
 */
function unlessRefused(error: unknown): undefined {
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

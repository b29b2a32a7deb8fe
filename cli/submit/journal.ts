/**
 * What `submit --each --seal` has sent. Sealing is random, so the cluster cannot know an input again, and a later run would have it
 * proved twice. The journal has a file for each input: first its sealed body, and then the id of its task.
 */

import { readFile, rename, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { Problem } from "../../process/problem.ts";
import { sentence } from "../../process/sentence.ts";
import { describeError } from "../../process/system-error.ts";
import { parseExactJson } from "../../src/api/json-file.ts";
import { encodeBody } from "../../src/client/encode.ts";
import { ClientError } from "../../src/client/index.ts";
import type { Sealing } from "../../src/client/sealed.ts";
import { canonicalJson, sha256Hex } from "../../src/router/compute/digest.ts";
import { unlessMissing } from "../../worker-sim/artifacts/eviction.ts";

/** These refusals concern one input. Any other refusal would also meet all inputs that follow. */
export const INPUT_REFUSALS: readonly string[] = ["invalid-request", "too-large", "file-not-found"];

export interface Sent {
  readonly body: object;
  readonly idempotency_key: string;
}

type Entry = Sent | { readonly task_id: string };

export interface Submitting {
  /** Seals the input anew. */
  prepare(): Promise<Sent>;
  /** Returns the id of the task. */
  send(request: Sent): Promise<string>;
  /** Whether the task has a result or can still get one. */
  isAlive(task_id: string): Promise<boolean>;
}

export class Journal {
  readonly #folder: string;
  readonly #sealing: Sealing;
  /** Equal inputs share a task, also when they come at the same time. */
  readonly #under_way = new Map<string, Promise<string>>();

  constructor(folder: string, sealing: Sealing) {
    this.#folder = folder;
    this.#sealing = sealing;
  }

  /** The task of the input with this digest: that of an earlier run, or a new one. */
  taskOf(digest: string, submitting: Submitting): Promise<string> {
    const task_id =
      this.#under_way.get(digest) ??
      this.#continue(digest, submitting).finally(() => this.#under_way.delete(digest));
    this.#under_way.set(digest, task_id);
    return task_id;
  }

  async #continue(digest: string, { prepare, send, isAlive }: Submitting): Promise<string> {
    // With another key, the earlier task may never be proved, or its result never be opened.
    const path = join(this.#folder, `${await sha256Hex(canonicalJson([digest, this.#sealing]))}.sealed`);
    const sendAndNote = async (request: Sent): Promise<string> => {
      const task_id = await send(request);
      await write(path, { task_id });
      return task_id;
    };
    const entry: Entry | undefined = await readFile(path).then(parseExactJson, unlessMissing);
    const earlier =
      entry && ("task_id" in entry ? entry.task_id : await sendAndNote(entry).catch(unlessRefused));
    if (earlier !== undefined && (await isAlive(earlier))) return earlier;
    const request = await prepare();
    await write(path, request);
    return sendAndNote(request);
  }
}

/** Ignores the refusal of an earlier body, whose files may be gone or whose options may have been wrong. */
function unlessRefused(error: unknown): undefined {
  if (!(error instanceof ClientError && INPUT_REFUSALS.includes(error.code))) throw error;
}

async function write(path: string, entry: Entry): Promise<void> {
  await writeFile(`${path}.new`, encodeBody(entry), { mode: 0o600, flush: true }).catch((error: Error) => {
    throw new Problem(sentence(describeError(error, dirname(path))));
  });
  await rename(`${path}.new`, path);
}

/**
 * The folder of `submit --each --out`. A result appears whole or not at all, and the folder remembers which input it belongs to, so
 * that a later run can leave it out, also after the cluster has forgotten the task.
 */

import { hash } from "node:crypto";
import { mkdir, open, readdir, readFile, rename, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { ignoreInGit } from "../../process/files/git-ignore.ts";
import { unlessMissing } from "../../worker-sim/artifacts/eviction.ts";

/** Only the user may read this folder, because the hash of a secret input confirms a guess. */
const RECORDS = ".troika-each";
const FILE_NAME_BYTES_MAX = 255;

export class ResultFolder {
  readonly #path: string;

  constructor(path: string) {
    this.#path = path;
  }

  pathOf(name: string): string {
    return join(this.#path, name);
  }

  /** The folder in which a run notes what later runs need to know. */
  get records(): string {
    return join(this.#path, RECORDS);
  }

  /** Creates the folder, which shows before the first proof whether results can be written. */
  async create(): Promise<void> {
    await mkdir(this.#path, { recursive: true });
    await mkdir(join(this.#path, RECORDS), { recursive: true, mode: 0o700 });
    ignoreInGit(this.records);
  }

  /** Says what lies under this name: nothing, the result of the input with this digest, or something else. */
  async contentOf(name: string, digest: string): Promise<"nothing" | "result" | "other"> {
    const found = await stat(this.pathOf(name)).catch(unlessMissing);
    if (found?.isDirectory() === false) return "other";
    const files = found && (await readdir(this.pathOf(name)));
    if (files === undefined || files.length === 0) return "nothing";
    const saved = await readFile(this.#record(name), "utf8").catch(unlessMissing);
    return saved === digest ? "result" : "other";
  }

  /** `write` gets the same directory again after a failure, so that a download continues. */
  async save(
    { name, digest, task_id }: { readonly name: string; readonly digest: string; readonly task_id: string },
    write: (directory: string) => Promise<unknown>,
  ): Promise<void> {
    const partial = join(this.#path, RECORDS, `${task_id}.partial`);
    await mkdir(partial, { recursive: true });
    await write(partial);
    // After a loss of power, an empty file would pass for a result.
    for (const written of await readdir(partial)) {
      const file = await open(join(partial, written), "r+");
      await file.sync().finally(() => file.close());
    }
    await writeFile(this.#record(name), digest, { flush: true });
    await rename(partial, this.pathOf(name));
  }

  #record(name: string): string {
    const fits = Buffer.byteLength(`${name}.hash`) <= FILE_NAME_BYTES_MAX;
    return join(this.#path, RECORDS, `${fits ? name : hash("sha256", name)}.hash`);
  }
}

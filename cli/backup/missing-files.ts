/** Explains which tasks and circuits are affected by the files that a backup is missing. */
import type { ExportLine } from "../../src/state-machine/export-format.ts";
import { referencesOf, resultOf } from "../../src/state-machine/state/file-registry.ts";

type Use = readonly [fileId: string, description: string];

function usesIn(line: ExportLine): readonly Use[] {
  if (line.type === "circuit")
    return (line.record.files ?? []).map((fileId) => [fileId, `a file of circuit ${line.record.name}`]);
  if (line.type !== "task") return [];
  const { task_id, status } = line.record;
  const resultId = resultOf(line.record)?.file_id;
  return Array.from(new Set(referencesOf(line.record)), (fileId) => [
    fileId,
    `${fileId === resultId ? "the result" : "an input"} of task ${task_id} (${status})`,
  ]);
}

export class MissingFiles {
  readonly #fileIds: ReadonlySet<string>;
  readonly #uses: Use[] = [];

  constructor(fileIds: readonly string[]) {
    this.#fileIds = new Set(fileIds);
  }

  /** Records the missing files that this line's task or circuit needs. */
  add(line: ExportLine): void {
    if (this.#fileIds.size > 0) this.#uses.push(...usesIn(line).filter(([id]) => this.#fileIds.has(id)));
  }

  /** Yields a warning for each use of a missing file, and then the remedy. */
  *warnings(): Generator<string> {
    const unused = new Set(this.#fileIds);
    for (const [fileId, description] of this.#uses) {
      unused.delete(fileId);
      yield `the backup is missing file ${fileId}, ${description}`;
    }
    for (const fileId of unused) yield `the backup is missing file ${fileId}, which no task or circuit uses`;
    if (this.#uses.length > 0)
      yield "tasks keep referring to a missing file, so cancel the open ones before you submit them again. See docs/disaster.md#restore-lost-files";
  }
}

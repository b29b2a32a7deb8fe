/**
 * Finds open tasks by content hash, to detect duplicate submissions. The index is kept only in memory, which
 * saves a row per task. After an import, several tasks can have the same content, in which case the lowest ID
 * wins.
 */
export class OpenContents {
  readonly #holders = new Map<string, string | readonly string[]>();

  add(content_hash: string, task_id: string): void {
    const others = this.#holders.get(content_hash);
    this.#holders.set(content_hash, others === undefined ? task_id : [others, task_id].flat().sort());
  }

  release(content_hash: string, task_id: string): void {
    const rest = [this.#holders.get(content_hash) ?? []].flat().filter((other) => other !== task_id);
    if (rest.length === 0) this.#holders.delete(content_hash);
    else this.#holders.set(content_hash, rest);
  }

  /** Id of the task with this content. */
  holder(content_hash: string): string | undefined {
    const holder = this.#holders.get(content_hash);
    return typeof holder === "object" ? holder[0] : holder;
  }
}

/**
 * Finds open tasks by content hash, to detect duplicate submissions. The index is kept only in memory, which
 * saves a row per task. After an import, several tasks can have the same content, in which case the lowest ID
 * wins.
 */
export class DuplicateIndex {
  readonly #holders = new Map<string, string | readonly string[]>();

  add(contentHash: string, taskId: string): void {
    const others = this.#holders.get(contentHash);
    this.#holders.set(contentHash, others === undefined ? taskId : [others, taskId].flat().sort());
  }

  release(contentHash: string, taskId: string): void {
    const rest = [this.#holders.get(contentHash) ?? []].flat().filter((other) => other !== taskId);
    if (rest.length === 0) this.#holders.delete(contentHash);
    else this.#holders.set(contentHash, rest);
  }

  /** Id of the task with this content. */
  holder(contentHash: string): string | undefined {
    const holder = this.#holders.get(contentHash);
    return typeof holder === "object" ? holder[0] : holder;
  }
}

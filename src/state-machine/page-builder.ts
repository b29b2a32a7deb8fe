/** Builds a page of a list with a limited number of items and bytes, because the leader's thread does this work. */

/** Limit for the JSON text of the items. A single item can be longer. */
export const PAGE_BYTES_MAX = 512 * 1024;

export class PageBuilder<Item> {
  readonly items: Item[] = [];
  readonly #limit: number;
  #characters = 0;

  constructor(limit: number) {
    this.#limit = limit;
  }

  get full(): boolean {
    return this.items.length >= this.#limit;
  }

  /** Returns false if the item does not fit. */
  add(item: Item): boolean {
    const characters = JSON.stringify(item).length;
    if (this.items.length > 0 && this.#characters + characters > PAGE_BYTES_MAX) return false;
    this.#characters += characters;
    this.items.push(item);
    return true;
  }
}

/**
 * Builds one page of a listing. Both the item count and the size are limited, because this work blocks the
 * leader's thread.
 */

/** The maximum total JSON size of a page's items. A page with a single item may exceed it. */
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

  /** Adds an item, or returns false if it doesn't fit. */
  add(item: Item): boolean {
    const characters = JSON.stringify(item).length;
    if (this.items.length > 0 && this.#characters + characters > PAGE_BYTES_MAX) return false;
    this.#characters += characters;
    this.items.push(item);
    return true;
  }
}

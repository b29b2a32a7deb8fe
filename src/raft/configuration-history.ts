/**
 * Tracks the configurations in this replica's log since its latest snapshot, oldest first. The last one is in
 * effect whether or not it is committed (§4.1). We keep the older ones to fall back on if the log is
 * truncated, and to describe snapshots taken at an earlier index.
 */
import type { Configuration, LogIndex } from "./messages.ts";

export class ConfigurationHistory {
  #known: { readonly index: LogIndex; readonly configuration: Configuration }[] = [];

  /**
   * `initial` is the configuration at the start of the log. It is undefined for a replica that has yet to
   * join.
   */
  constructor(initial: Configuration | undefined, index: LogIndex) {
    if (initial !== undefined) this.#known.push({ index, configuration: initial });
  }

  get current(): Configuration | undefined {
    return this.#known.at(-1)?.configuration;
  }

  /** Index of the current configuration's entry, or of the start of the log. */
  get index(): LogIndex {
    return this.#known.at(-1)?.index ?? 0;
  }

  /** Returns the configuration in effect at `index`, or undefined if that predates the oldest known one. */
  at(index: LogIndex): Configuration | undefined {
    return this.#known.findLast((known) => known.index <= index)?.configuration;
  }

  append(index: LogIndex, configuration: Configuration): void {
    this.#known.push({ index, configuration });
  }

  /**
   * Drops the configurations at or after `index` when the log is truncated. Returns true if the current one
   * changed.
   */
  truncateFrom(index: LogIndex): boolean {
    const before = this.#known.length;
    while (this.index >= index) this.#known.pop();
    return this.#known.length < before;
  }

  /** Restarts the history after a snapshot has replaced the log up to `index`. */
  reset(index: LogIndex, configuration: Configuration): void {
    this.#known = [{ index, configuration }];
  }

  /** Drops configurations that were replaced at or before `index`. */
  forgetBefore(index: LogIndex): void {
    while ((this.#known[1]?.index ?? Number.POSITIVE_INFINITY) <= index) this.#known.shift();
  }
}

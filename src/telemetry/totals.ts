/** Counters and histograms as plain data, which can be added up, sent and stored. */
import { Histogram } from "./histogram.ts";
import type { Labels } from "./prometheus.ts";

/**
 * One time series. `values` is a single number for a counter, or {@link Histogram.values} for a histogram.
 */
export type Series = readonly [name: string, labels: Labels, values: readonly number[]];

/**
 * A series takes at most 400 bytes, so this many fit in one database row. Beyond that, we evict the least
 * recently updated.
 */
const SERIES_MAX = 1_000;

export class Totals {
  readonly #series = new Map<string, Series>();

  constructor(series: readonly Series[] = []) {
    this.addAll(series);
  }

  get series(): readonly Series[] {
    return [...this.#series.values()];
  }

  addAll(series: readonly Series[]): this {
    for (const [name, labels, values] of series) {
      const key = name + JSON.stringify(labels);
      const known = this.#series.get(key)?.[2];
      this.#series.delete(key);
      // If a new release has changed the number of buckets, restart the series from zero.
      const sums =
        known?.length === values.length ? values.map((value, at) => value + (known[at] ?? 0)) : values;
      this.#series.set(key, [name, labels, sums]);
      if (this.#series.size > SERIES_MAX) this.#series.delete(this.#series.keys().next().value ?? "");
    }
    return this;
  }

  /** Returns the count of the series that has no labels. */
  count(name: string): number {
    return this.#series.get(`${name}{}`)?.[2][0] ?? 0;
  }

  histogram(name: string, boundsMs?: readonly number[]): Histogram {
    return new Histogram(boundsMs, this.#series.get(`${name}{}`)?.[2]);
  }

  counts(name: string): readonly (readonly [number, Labels])[] {
    return this.#named(name).map(([, labels, [count = 0]]) => [count, labels]);
  }

  histograms(name: string, boundsMs?: readonly number[]): readonly (readonly [Labels, Histogram])[] {
    return this.#named(name).map(([, labels, values]) => [labels, new Histogram(boundsMs, values)]);
  }

  #named(name: string): readonly Series[] {
    return this.series.filter(([own]) => own === name);
  }
}

/** Returns the cluster's work history as columnar time series. */
import type { State } from "../state/state.ts";
import {
  busiest,
  COUNTED,
  DURATION_BOUNDS_MS,
  FINE_BOUNDS_MS,
  SCALES,
  tasksIn,
} from "../state/work-history.ts";
import type { CircuitHistory, HistoryView, Query } from "../views.ts";

/** The maximum number of circuits that get their own series, which keeps the response under a megabyte. */
export const COLUMNS_CIRCUITS_MAX = 8;

/** If a response would contain more numbers than this, it uses only the coarse histogram bins. */
const NUMBERS_MAX = (COLUMNS_CIRCUITS_MAX + 1) * COUNTED.end * SCALES.minute.kept;
const ALL_BOUNDS_MS = [...DURATION_BOUNDS_MS, ...FINE_BOUNDS_MS].sort((a, b) => a - b);

type HistoryQuery = Omit<Extract<Query, { readonly type: "history" }>, "type">;

export function historyView(state: State, { step, from = 0, to }: HistoryQuery): HistoryView {
  const { step_ms, kept } = SCALES[step];
  const last = Math.floor(Math.max(to, state.now) / step_ms);
  const first = Math.max(Math.floor(from / step_ms), last - kept + 1, 0);
  const length = Math.max(last - first + 1, 0);
  const steps = Array.from(state.history.steps(step, first, last));

  const tasks = new Map<string, number>();
  for (const { circuits } of steps)
    for (const [circuit, counts] of circuits) tasks.set(circuit, (tasks.get(circuit) ?? 0) + tasksIn(counts));
  const named = busiest(tasks, COLUMNS_CIRCUITS_MAX);
  const columns = new Map(named.map((circuit) => [circuit, new Columns(length)]));
  const others = new Columns(length);
  for (const { number, circuits } of steps)
    for (const [circuit, counts] of circuits) (columns.get(circuit) ?? others).add(number - first, counts);

  const numbers = [...columns.values(), others].reduce((sum, { used }) => sum + used * length, 0);
  const boundsMs = numbers > NUMBERS_MAX ? DURATION_BOUNDS_MS : ALL_BOUNDS_MS;
  const circuits = Array.from(columns, ([circuit, own]) => ({ circuit, ...own.view(boundsMs) }));
  return {
    step,
    times: Array.from({ length }, (_, nth) => ((first + nth) * step_ms) / 1_000),
    bounds_ms: boundsMs,
    circuits: tasks.size > named.length ? [...circuits, others.view(boundsMs)] : circuits,
  };
}

class Columns {
  readonly #length: number;
  /** The time series of each count, by its offset in `COUNTED`. A histogram's bin stays empty until it is used. */
  readonly #columns: number[][];

  constructor(length: number) {
    this.#length = length;
    this.#columns = Array.from({ length: COUNTED.end }, (_, at) =>
      at < COUNTED.waiting ? this.#zeros() : [],
    );
  }

  #zeros(): number[] {
    return new Array<number>(this.#length).fill(0);
  }

  /** Adds the counts of the nth step. */
  add(nth: number, counts: readonly number[]): void {
    for (let at = 0; at < counts.length; at++) {
      const count = counts[at] ?? 0;
      if (count === 0) continue;
      let column = this.#columns[at] ?? [];
      if (column.length === 0) {
        column = this.#zeros();
        this.#columns[at] = column;
      }
      column[nth] = (column[nth] ?? 0) + count;
    }
  }

  get used(): number {
    return this.#columns.filter((column) => column.length > 0).length;
  }

  view(boundsMs: readonly number[]): CircuitHistory {
    const count = (name: keyof typeof COUNTED): number[] => this.#columns[COUNTED[name]] ?? [];
    // Regroups the histogram whose first bin has the offset `first`, and any finer bins, into `boundsMs`.
    const durations = (first: number, fineBoundsMs: readonly number[]): number[][] => {
      const bins = Array.from({ length: boundsMs.length + 1 }, (): number[] => []);
      const add = (ms: number, column: readonly number[] = []): void => {
        const bin = bins.at(boundsMs.findIndex((bound) => ms <= bound)) ?? [];
        for (const [nth, count] of column.entries()) bin[nth] = (bin[nth] ?? 0) + count;
      };
      for (const [nth, ms] of [...DURATION_BOUNDS_MS, Infinity].entries())
        add(ms, this.#columns[first + nth]);
      for (const [nth, ms] of fineBoundsMs.entries()) add(ms, this.#columns[COUNTED.end + nth]);
      return bins;
    };
    return {
      submitted: count("submitted"),
      completed: count("completed"),
      failed: count("failed"),
      lost: count("lost"),
      waiting: durations(COUNTED.waiting, []),
      proving: durations(COUNTED.proving, FINE_BOUNDS_MS),
    };
  }
}

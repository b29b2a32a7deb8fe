/** Defines benchmark results ("figures") with their targets, and formats them for output. */

export interface Figure {
  readonly name: string;
  readonly unit: string;
  readonly better: "higher" | "lower";
  readonly must?: number;
  readonly goal?: number;
  /** One sample per round. We report their median, minimum and maximum. */
  readonly samples: readonly number[];
}

/** A named group of measurements. Resources that it passes to `keep` are closed when it ends. */
export interface Section {
  readonly name: string;
  run(bench: Bench): Promise<readonly Figure[]>;
}

export interface Bench {
  /**
   * Runs fewer and shorter rounds with less stored data. Any figure that this affects says so in its name.
   */
  readonly quick: boolean;
  readonly rounds: number;
  /** Selects cases of the `interfaces` section by name. */
  readonly rows?: RegExp | undefined;
  /** The length of one round. */
  readonly seconds: number;
  keep<Opened extends { close(): Promise<unknown> }>(opening: Promise<Opened>): Promise<Opened>;
  /** Prints a progress message, which is not part of the results. */
  note(text: string): void;
}

/** Returns the median. For an even number of values, this is the mean of the middle two. */
export function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  const middle = sorted.slice(Math.ceil(sorted.length / 2) - 1, Math.floor(sorted.length / 2) + 1);
  return middle.reduce((sum, value) => sum + value, 0) / middle.length;
}

export const rounded = (value: number): number => Number(value.toPrecision(3));

export function jsonOf({ name, unit, better, must, goal, samples }: Figure): string {
  const value = rounded(median(samples));
  const spread = [rounded(Math.min(...samples)), rounded(Math.max(...samples))];
  return JSON.stringify({ name, value, unit, must, goal, better, spread });
}

export function lineOf({ name, unit, better, must, goal, samples }: Figure): string {
  const value = rounded(median(samples));
  const spread = [Math.min(...samples), Math.max(...samples)].map(rounded).join(" … ");
  const met = must === undefined || (better === "higher" ? value >= must : value <= must);
  const due = must === undefined ? "" : `must ${must}, goal ${goal ?? "-"}${met ? "" : "  NOT MET"}`;
  return `${name.padEnd(66)} ${String(value).padStart(8)} ${unit.padEnd(8)} [${spread}]  ${due}`.trimEnd();
}

/** Runs one section, then closes the resources that it passed to `keep`, in reverse order. */
export async function figuresOf(section: Section, options: Omit<Bench, "keep">): Promise<readonly Figure[]> {
  const closers: (() => Promise<unknown>)[] = [];
  try {
    return await section.run({
      ...options,
      async keep(opening) {
        const opened = await opening;
        closers.unshift(() => opened.close());
        return opened;
      },
    });
  } finally {
    for (const close of closers) await close();
  }
}

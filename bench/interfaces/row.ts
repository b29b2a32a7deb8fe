/** Defines a row of the `interfaces` section: one piece of work, done through Troika and by a baseline. */
import type { ClusterKind, Link, Stage } from "./stage.ts";

/** Two ways to do the same work. Each checks its own outcome, and returns its cost in milliseconds. */
export interface Pair {
  ours(): Promise<number>;
  baseline(): Promise<number>;
}

export interface Row {
  readonly name: string;
  /** What the ratio divides by, such as "the CPU time of curl". */
  readonly against: string;
  /** The size of the small input, in `unit`. The large input is ten times as large. */
  readonly small: number;
  /** Replaces `small` at 80 ms, for work that would otherwise spend most of the run waiting. */
  readonly smallAt80ms?: number;
  readonly unit: string;
  /** The highest acceptable ratio for an input of ten times `small`. */
  readonly target?: number;
  /** The link of the main case, which has the large input and runs without `--rows`. Defaults to `loopback`. */
  readonly mainLink?: Link;
  /** Set if the row has no main case, because it is slow and other rows cover most of its work. */
  readonly isExtra?: boolean;
  /** Defaults to `single`. */
  readonly cluster?: ClusterKind;
  /** Set if the work sends no requests, so that the slow link would make no difference. */
  readonly isLocal?: boolean;
  /** Set if the work has no input whose size could vary. Its only case uses `small`, and is named `large`. */
  readonly hasOneSize?: boolean;
  /**
   * Creates the input, outside the measurement. It is called once for each size and link, and the pair is then
   * called once for each run.
   */
  prepare(stage: Stage, size: number): Promise<Pair>;
}

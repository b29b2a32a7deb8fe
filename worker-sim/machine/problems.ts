/**
 * A reason why this machine can't prove one circuit, or any circuit. The pool removes the affected circuits
 * from its registration, and reports the reason to the cluster.
 */

import type { Registration } from "../../src/api/workers.ts";
import type { PoolLog } from "../log.ts";

export type WorkerProblem = NonNullable<Registration["problems"]>[number] & {
  /** Set if the problem affects only one proving slot. The worker then keeps offering its circuits. */
  readonly partial?: true;
};

/** While there is a problem, the pool repeats its checks at this interval. */
const CHECK_EVERY_MS = 2_000;
/** The maximum number of problems that a worker's registration can list. */
const PROBLEMS_MAX = 16;

export interface Problems {
  /** Checks the machine, and returns true if something has changed. */
  check(): Promise<boolean>;
  /** Records why a circuit was not added to the prover, and returns true if the reason has changed. */
  set(circuit: string, reason: string | undefined): boolean;
  applyTo(circuits: Registration["circuits"]): Pick<Registration, "circuits" | "problems">;
}

export interface ProblemsOptions {
  readonly find: () => Promise<readonly WorkerProblem[]>;
  /** Called when a periodic check has found a change. */
  readonly onChange: () => void;
  readonly log: PoolLog;
  readonly signal: AbortSignal;
}

export function watchProblems({ find, onChange, log, signal }: ProblemsOptions): Problems {
  const unprepared = new Map<string, string>();
  let found: readonly WorkerProblem[] = [];
  let timer: NodeJS.Timeout | undefined;

  async function check(): Promise<boolean> {
    const now = await find().catch((error: unknown) => [
      { reason: `The pool's check of this machine failed: ${error}` },
    ]);
    const changed = JSON.stringify(now) !== JSON.stringify(found);
    found = now;
    if (changed && found.length === 0) log("accepting tasks again");
    for (const { circuit, reason, partial } of changed ? found : [])
      log(partial ? "accepting fewer tasks" : "not accepting tasks", { circuit, reason }, "warn");
    clearTimeout(timer);
    const again = async () => signal.aborted || ((await check()) && onChange());
    if (found.length > 0) timer = setTimeout(again, CHECK_EVERY_MS).unref();
    return changed;
  }

  return {
    check,
    set(circuit, reason) {
      if (unprepared.get(circuit) === reason) return false;
      if (reason === undefined) unprepared.delete(circuit);
      else unprepared.set(circuit, reason);
      return true;
    },
    applyTo(served) {
      const circuits = served.filter(
        ({ name }) => !found.some(({ circuit = name, partial }) => circuit === name && !partial),
      );
      const problems = [
        ...found.map(({ partial: _, ...problem }) => problem),
        ...Array.from(unprepared, ([circuit, reason]) => ({ circuit, reason })),
      ];
      return { circuits, ...(problems.length > 0 && { problems: problems.slice(0, PROBLEMS_MAX) }) };
    },
  };
}

/** Declares an incident that the failure rules must survive, with its bounds. Times count from the start. */
import { expect, test } from "vitest";
import { START } from "./agenda.ts";
import { type Options, type Result, simulate } from "./simulation.ts";
import { HOUR, NEVER, SECOND, type Story, scenarioFrom } from "./stories.ts";

interface Figures {
  /** Provable tasks that did not complete. */
  readonly lost: number;
  /** When the last provable task ended. */
  readonly done_at: number;
  /** When more than half of the provable tasks had ended. */
  readonly median_end: number;
  /** The longest that a provable task took beyond its own proof. */
  readonly waited: number;
  /** When the last task ended that cannot be proved. */
  readonly bad_ended_at: number;
  /** Log entries. */
  readonly commands: number;
}

function figuresOf({ tasks, commands }: Result): Figures {
  const ends = tasks.map(([plan, { status, completed_at = NEVER }]) => ({
    ...plan,
    status,
    end: completed_at - START,
  }));
  const good = ends.filter(({ flaw }) => flaw === undefined);
  return {
    lost: good.filter(({ status }) => status !== "completed").length,
    done_at: Math.max(0, ...good.map(({ end }) => end)),
    median_end: good.map(({ end }) => end).sort((a, b) => a - b)[Math.floor(good.length / 2)] ?? 0,
    waited: Math.max(0, ...good.map(({ end, at, proof_ms }) => end - at - proof_ms)),
    bad_ended_at: Math.max(0, ...ends.map(({ flaw, end }) => (flaw === undefined ? 0 : end))),
    commands,
  };
}

/** Short tasks that come at these hours. */
export const later = (...hours: number[]) =>
  hours.map((hour) => ({ at: hour * HOUR, proof_ms: 10 * SECOND }));

/** No provable task may be lost, unless `bounds` says so. The bounds hold for pools that prefetch and for those that do not. */
export function incident(
  name: string,
  story: Story & Pick<Options, "rules"> & { readonly bounds: Partial<Figures> & Pick<Figures, "commands"> },
): void {
  test(name, { timeout: 600_000 }, async () => {
    for (const prefetches of [false, true]) {
      const result = await simulate(
        {
          ...scenarioFrom(story, prefetches),
          commands_max: story.bounds.commands,
        },
        story,
      );
      const figures = figuresOf(result);
      for (const [figure, bound] of Object.entries({ lost: 0, ...story.bounds }))
        expect(figures[figure as keyof Figures], `${figure}, prefetches: ${prefetches}`).toBeLessThanOrEqual(
          bound,
        );
      expect(result.violations).toEqual([]);
    }
  });
}

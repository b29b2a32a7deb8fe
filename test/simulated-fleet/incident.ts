/**
 * Defines tests that simulate an incident and put upper bounds on its impact. Times are relative to the start
 * of the run.
 */
import { expect, test } from "vitest";
import { type Options, type Result, simulate } from "./simulation.ts";
import { HOUR, NEVER, SECOND, type Story, scenarioFrom } from "./stories.ts";
import { START } from "./virtual-clock.ts";

interface Figures {
  /** Provable tasks that did not complete. */
  readonly lost: number;
  /** When the last provable task ended. */
  readonly done_at: number;
  /** When more than half of the provable tasks had ended. */
  readonly median_end: number;
  /** The longest time that a provable task took, not counting its own proving time. */
  readonly waited: number;
  /** When the last unprovable task ended. */
  readonly bad_ended_at: number;
  /** The number of log entries written. */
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

/** Builds short tasks that are submitted the given numbers of hours into the run. */
export const tasksAtHours = (...hours: number[]) =>
  hours.map((hour) => ({ at: hour * HOUR, proof_ms: 10 * SECOND }));

/**
 * Registers a test that simulates the incident with and without prefetching, and checks `bounds` both times.
 * Every provable task must complete, unless `bounds.lost` allows otherwise.
 */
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

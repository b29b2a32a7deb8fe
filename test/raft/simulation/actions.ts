/**
 * The sequence of actions in a scenario. Each action has its own random stream, derived from its number, so
 * that leaving one out does not change the others.
 */
import { type ActionContext, pickAction } from "./action.ts";
import { FAULTS } from "./faults.ts";
import type { Host } from "./host.ts";
import { LEADER_CHURN } from "./leader-churn.ts";
import { Random, streamOf } from "./random.ts";
import { OPERATIONS, REQUESTS } from "./requests.ts";
import type { Knobs, Scenario } from "./scenario.ts";

export interface ScheduledAction {
  readonly number: number;
  readonly name: string;
  /** The delay after the previous action, in milliseconds. */
  readonly pause: number;
  readonly perform: (context: ActionContext) => void;
}

/** Yields a scenario's actions in order. The sequence is infinite unless `only` is set. */
export function* actionsOf({ seed, only, without }: Scenario, knobs: Knobs): Generator<ScheduledAction> {
  const last = only === undefined ? Number.POSITIVE_INFINITY : Math.max(...only);
  let skipped = 0;
  for (let number = 0; number <= last; number += 1) {
    const random = new Random(streamOf(seed, 1_000 + number));
    const pause = random.chance(0.01) ? random.between(300, 2_500) : random.next() * 2 * knobs.pace;
    const list = !random.chance(knobs.faultShare)
      ? REQUESTS
      : random.chance(knobs.operationShare)
        ? OPERATIONS
        : knobs.leaderChurn
          ? LEADER_CHURN
          : FAULTS;
    const [, name, action] = pickAction(list, random);
    const aim = random.next();
    const which = random.next();
    if (only?.has(number) === false) {
      skipped += without.has("waiting") ? 0 : pause;
      continue;
    }
    yield {
      number,
      name,
      pause: pause + skipped,
      perform: (context) =>
        action(context, targetOf(context.hosts, list === FAULTS ? 0.4 : 0.8, aim, which), random),
    };
    skipped = 0;
  }
}

/**
 * Picks an action's target: a leader with probability `share`, and otherwise any replica. `aim` and `which`
 * are random numbers between 0 and 1.
 */
function targetOf(hosts: readonly Host[], share: number, aim: number, which: number): Host {
  const leaders = hosts.filter(({ leads }) => leads);
  const from = aim < share && leaders.length > 0 ? leaders : hosts;
  const target = from[Math.floor(which * from.length)];
  if (target === undefined) throw new Error("there are no replicas");
  return target;
}

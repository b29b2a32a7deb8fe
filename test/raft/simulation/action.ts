/** Defines the simulation's actions (client requests, faults and operator tasks), and picks one by weight. */
import type { Clients } from "./clients.ts";
import type { Environment } from "./environment.ts";
import type { Host } from "./host.ts";
import type { Network } from "./network.ts";
import type { Operators } from "./operators.ts";
import type { Random } from "./random.ts";
import type { FaultRates } from "./scenario.ts";

export interface ActionContext {
  readonly environment: Environment;
  readonly hosts: readonly Host[];
  readonly network: Network;
  readonly clients: Clients;
  readonly operators: Operators;
  setFaultRates(faultRates: FaultRates): void;
  /** Until this time, each new leader is partitioned or crashed soon after its election. */
  shortTermsUntil: number;
}

export type Action = (context: ActionContext, target: Host, random: Random) => void;

export type WeightedAction = readonly [weight: number, name: string, action: Action];

export function pickAction(list: readonly WeightedAction[], random: Random): WeightedAction {
  let left = random.next() * list.reduce((sum, [weight]) => sum + weight, 0);
  for (const item of list) {
    left -= item[0];
    if (left < 0) return item;
  }
  throw new Error("weights add up");
}

export function downtime(random: Random): number {
  return random.pick([1, 20, 200, 1_000]) * (0.5 + random.next());
}

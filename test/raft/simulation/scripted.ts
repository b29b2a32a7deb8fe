/**
 * A simulation of three replicas whose faults and requests come from a test instead of the seed. The seed still draws
 * timeouts and delays, and all invariants are checked at every step.
 */
import type { Status } from "../../../src/raft/index.ts";
import type { Host } from "./host.ts";
import { FEATURES, type Knobs, knobsOf, NO_FAULTS, scenarioOf } from "./scenario.ts";
import { Simulation } from "./simulation.ts";

export class ScriptedSimulation extends Simulation {
  /** Bootstraps the group without faults, and waits for its first leader. */
  constructor(seed: number, knobs: Pick<Knobs, "timing"> & Partial<Pick<Knobs, "options">>) {
    const scenario = { ...scenarioOf(seed), without: new Set(FEATURES) };
    super(scenario, false, {
      ...knobsOf(scenario),
      slack: 0,
      faultRates: NO_FAULTS,
      options: { preVote: true, checkQuorum: true, startQuiesced: false },
      ...knobs,
    });
    this.bootstrap();
    this.expectWithin(2_000, "a first leader", () => this.hosts.some(({ leads }) => leads));
  }

  get statuses(): readonly (Status | undefined)[] {
    return this.hosts.map(({ status }) => status);
  }

  /** The leader of the newest term. There must be one. */
  get leader(): Host {
    const termOf = ({ status }: Host) => status?.term ?? 0;
    const [leader] = this.hosts.filter(({ leads }) => leads).sort((a, b) => termOf(b) - termOf(a));
    if (leader === undefined) throw new Error("no replica leads");
    return leader;
  }

  pass(duration: number): void {
    const { schedule } = this.environment;
    schedule.runUntil(schedule.now + duration);
  }

  expectWithin(limit: number, what: string, condition: () => boolean): void {
    if (!this.until(condition, limit))
      throw new Error(`seed ${this.scenario.seed}: not within ${limit} ms: ${what}`);
  }

  /** Proposes `count` writes at `host`. Their client does not repeat them. */
  write(host: Host, count = 1): void {
    this.clients.burst(host, this.environment.randomFor("scripted client"), count);
  }
}

/**
 * A three-replica simulation in which the test scripts the faults and requests. The seed still determines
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

  /** The leader with the highest term. Throws if there is none. */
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

  /** Proposes `count` writes at `host`, without retries. */
  write(host: Host, count = 1): void {
    this.clients.burst(host, this.environment.randomFor("scripted client"), count);
  }
}

/**
 * Runs one simulation in three phases: bootstrap, a fixed number of steps with faults, and recovery without
 * faults. A step is one event: a message arrives, a write completes, a timer fires, or an action runs.
 */

import type { ActionContext } from "./action.ts";
import { actionsOf, type ScheduledAction } from "./actions.ts";
import { Foundings } from "./bootstrap.ts";
import { Checks } from "./checks.ts";
import { Clients } from "./clients.ts";
import type { Environment } from "./environment.ts";
import { Host } from "./host.ts";
import { endTermEarly } from "./leader-churn.ts";
import { findNonLinearizable } from "./linearizability.ts";
import { Network } from "./network.ts";
import { Operators } from "./operators.ts";
import { Random, streamOf } from "./random.ts";
import { recover } from "./recovery.ts";
import { type FaultRates, type Knobs, knobsOf, NO_FAULTS, type Scenario } from "./scenario.ts";
import { Schedule } from "./schedule.ts";
import { emptyStats, type RunStats } from "./stats.ts";
import { Transcript } from "./transcript.ts";
import { Violation } from "./violation.ts";

export interface Result {
  readonly hash: string;
  readonly figures: RunStats;
  readonly knobs: Knobs;
  /** The names of the actions that ran, keyed by sequence number. */
  readonly performed: ReadonlyMap<number, string>;
  readonly violation?: { readonly step: number; readonly now: number; readonly error: Violation };
  /** The transcript, if recording was enabled. */
  readonly lines?: readonly string[];
}

/** The time limit for bootstrapping. Faults are turned off for the second half. */
const FOUNDING_MS = 6_000;
const FIRST_ELECTION_MS = 2_000;

export class Simulation implements ActionContext {
  readonly hosts: Host[] = [];
  readonly environment: Environment;
  readonly network: Network;
  readonly clients: Clients;
  readonly operators: Operators;
  readonly foundings: Foundings;
  readonly performed = new Map<number, string>();
  steps = 0;
  shortTermsUntil = 0;
  readonly scenario: Scenario;
  #faultRates: FaultRates;

  constructor(scenario: Scenario, recording: boolean, knobs: Knobs = knobsOf(scenario)) {
    this.scenario = scenario;
    const figures = emptyStats();
    figures.runs = 1;
    this.#faultRates = knobs.faultyBootstrap ? knobs.faultRates : NO_FAULTS;
    const faultRates = () => this.#faultRates;
    const schedule = new Schedule();
    const randomSeed = streamOf(scenario.seed, 2 + 7 * scenario.environmentSeed);
    const streams = new Map<string, Random>();
    this.environment = {
      knobs,
      schedule,
      randomSeed,
      randomFor: (name) => {
        const random = streams.get(name) ?? new Random(streamOf(randomSeed, name), schedule);
        streams.set(name, random);
        return random;
      },
      checks: new Checks(this.hosts, knobs, figures, scenario.effectsOnly === true),
      transcript: new Transcript(recording),
      figures,
      get faultRates() {
        return faultRates();
      },
      transmit: (from, message, delay) => this.network.send(from, message, delay),
      elected: (host) => {
        if (this.environment.schedule.now < this.shortTermsUntil) endTermEarly(this, host);
      },
      discoverPeers: (host) => this.foundings.discoverPeersOnce(host),
    };
    for (const name of [...knobs.founders, ...knobs.spares]) {
      this.hosts.push(new Host(this.hosts.length, name, this.environment));
    }
    this.network = new Network(this.environment, this.hosts);
    this.clients = new Clients(this.environment, this.hosts);
    this.operators = new Operators(this.environment, this.hosts);
    this.foundings = new Foundings(
      this.environment,
      this.network,
      this.hosts.slice(0, knobs.founders.length),
    );
  }

  setFaultRates(faultRates: FaultRates): void {
    this.#faultRates = faultRates;
  }

  run(): void {
    if (!this.bootstrap()) return;
    const { beginsLed } = this.environment.knobs;
    if (beginsLed) this.until(() => this.hosts.some(({ leads }) => leads), FIRST_ELECTION_MS);
    this.setFaultRates(this.environment.knobs.faultRates);
    this.#runWithFaults();
    recover(this);
    const history = findNonLinearizable(this.clients.operations);
    if (history !== undefined) {
      throw new Violation(
        "reads and writes are linearizable",
        history.map((one) => JSON.stringify(one)).join("\n"),
      );
    }
  }

  /** Runs the next event. */
  step(): void {
    const { schedule } = this.environment;
    const before = schedule.now;
    if (!schedule.next())
      throw new Violation("there is always a next event", `there is none after ${before} ms`);
    this.steps += 1;
  }

  /** Runs events until `condition` holds. Returns false if that takes more than `limit` milliseconds. */
  until(condition: () => boolean, limit: number): boolean {
    const end = this.environment.schedule.now + limit;
    // Schedule a periodic no-op, so that the event queue never runs empty.
    const pulse = () => {
      if (this.environment.schedule.now < end) this.environment.schedule.after(10, pulse);
    };
    pulse();
    while (!condition()) {
      if (this.environment.schedule.now >= end) return false;
      this.step();
    }
    return true;
  }

  /** Bootstraps the group. Returns false if a lost disk has made that impossible. */
  protected bootstrap(): boolean {
    const { schedule, knobs, checks } = this.environment;
    const founders = this.hosts.slice(0, knobs.founders.length);
    const founded = () => this.foundings.founded !== undefined;
    let wiped = false;
    for (const host of this.hosts) {
      const random = this.environment.randomFor(`start of ${host.name}`);
      const begins = () => host.start();
      schedule.after(knobs.faultyBootstrap ? random.between(0, 500) : random.between(0, 20), begins);
      if (!knobs.faultyBootstrap || !founders.includes(host)) continue;
      for (let crashes = random.between(0, 3); crashes > 0; crashes -= 1) {
        schedule.after(random.between(1, 1_500), () => {
          if (!founded() && !wiped && random.chance(0.15)) {
            wiped = true;
            host.note(65, () => `${host.id} loses its disk`);
            host.wipe();
          } else host.crash();
          schedule.after(random.between(1, 200), begins);
        });
      }
    }
    const withTrouble = this.until(founded, FOUNDING_MS / 2);
    if (!withTrouble) this.setFaultRates(NO_FAULTS);
    if (!withTrouble && !this.until(founded, FOUNDING_MS / 2)) {
      if (wiped) {
        this.environment.figures.withoutQuorum += 1;
        return false;
      }
      throw new Violation("bootstrap succeeds", `not within ${FOUNDING_MS} ms`);
    }
    const members = this.foundings.founded?.members ?? [];
    const voters = members.map(({ name, incarnation }) => `${name}.${incarnation}`);
    checks.rules.founded({ type: "stable", voters, learners: [] });
    return true;
  }

  #runWithFaults(): void {
    const { schedule, knobs } = this.environment;
    const actions = actionsOf(this.scenario, knobs);
    let over = false;
    const next = () => {
      const action: ScheduledAction | undefined = actions.next().value ?? undefined;
      if (action === undefined) return;
      schedule.after(action.pause, () => {
        if (over) return;
        this.performed.set(action.number, action.name);
        action.perform(this);
        next();
      });
    };
    next();
    const end = this.steps + this.scenario.steps;
    while (this.steps < end) this.step();
    over = true;
    this.shortTermsUntil = 0;
  }
}

/** Runs a scenario. An exception counts as a violation. */
export function simulate(scenario: Scenario, { recording = false } = {}): Result {
  const simulation = new Simulation(scenario, recording);
  const { environment, performed } = simulation;
  let violation: Result["violation"];
  try {
    simulation.run();
  } catch (error) {
    const step = simulation.steps;
    const { now } = environment.schedule;
    violation = { step, now, error: error instanceof Violation ? error : thrown(error) };
  }
  const { figures, transcript, checks, knobs } = environment;
  figures.runsOfFive = Number(knobs.founders.length === 5);
  figures.steps = simulation.steps;
  figures.hours = environment.schedule.now / 3_600_000;
  figures.decided = checks.history.length;
  figures.membershipChanges = checks.rules.changes;
  figures.jointChanges = checks.rules.joint;
  return {
    hash: transcript.hash,
    figures,
    knobs,
    performed,
    ...(violation !== undefined && { violation }),
    ...(transcript.lines !== undefined && { lines: transcript.lines }),
  };
}

function thrown(error: unknown): Violation {
  const stack = error instanceof Error ? (error.stack ?? error.message) : String(error);
  return new Violation("the core never throws", stack.split("\n").slice(0, 6).join("\n"));
}

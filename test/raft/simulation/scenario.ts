/**
 * Generates a scenario from a seed: its members, options, fault rates and actions. The minimizer can remove
 * features and actions, and reseed the environment.
 */
import type { Limits, RaftOptions, Timing } from "../../../src/raft/index.ts";
import type { LinkFaults } from "./links.ts";
import { Random, streamOf } from "./random.ts";
import { COMMAND_BYTES } from "./state-machine.ts";

/** Features of a scenario that `--without` can leave out. */
export const FEATURES = [
  "loss",
  "repetition",
  "reordering",
  "slow-disks",
  "drift",
  "lazy-hosts",
  "bootstrap",
  "limits",
  "five-replicas",
  "gated-hosts",
  "spares",
  "quiescence",
  "preferred-leader",
  // The delays that preceded removed actions. They are normally kept, so that later actions run at the same
  // time.
  "waiting",
] as const;
export type Feature = (typeof FEATURES)[number];

export interface Scenario {
  readonly seed: number;
  /** Reseeds the network, disks, replicas and clocks without changing the actions. */
  readonly environmentSeed: number;
  /** The number of steps in the fault injection phase. */
  readonly steps: number;
  /** The sequence numbers of the actions to run. Defaults to all of them. */
  readonly only?: ReadonlySet<number>;
  readonly without: ReadonlySet<Feature>;
  /**
   * Skips the checks on when a leader may change the membership. A premature change is then detected only if
   * it violates another invariant.
   */
  readonly effectsOnly?: boolean;
  /** The ID of the mutation that was injected into the core, if any. */
  readonly bug?: string;
}

export const STEPS = 2_000;

export function scenarioOf(seed: number, more: Pick<Scenario, "bug" | "effectsOnly"> = {}): Scenario {
  return { seed, environmentSeed: 0, steps: STEPS, without: new Set(), ...more };
}

export interface FaultRates extends LinkFaults {
  readonly flush: readonly [min: number, max: number];
  readonly diskFailure: number;
}

export const NO_FAULTS: FaultRates = {
  loss: 0,
  repetition: 0,
  delay: [1, 5],
  overtaken: 0,
  flush: [0, 2],
  diskFailure: 0,
};

export interface Knobs {
  readonly founders: readonly string[];
  readonly spares: readonly string[];
  readonly timing: Timing;
  /** Hosts extend their timeouts by 0, 1 or 2 times this amount, switching every half second. */
  readonly slack: number;
  /** The preferred leader, which is given shorter election timeouts. */
  readonly preferred: string | undefined;
  readonly limits: Limits;
  readonly options: Pick<RaftOptions<never>, "preVote" | "checkQuorum" | "startQuiesced">;
  /** Whether hosts emulate a Durable Object's output gate. See `ready-loop.ts`. */
  readonly gated: boolean;
  /** Largest drift of a clock, as a fraction. */
  readonly drift: number;
  readonly wholeMilliseconds: boolean;
  /** Probability that a host handles more events before it takes the next batch. */
  readonly lazy: number;
  readonly faultRates: FaultRates;
  readonly faultyBootstrap: boolean;
  /** Whether fault injection waits until the first leader is elected. */
  readonly beginsLed: boolean;
  /** Average milliseconds between actions. */
  readonly pace: number;
  /** The fraction of actions that are faults or operator actions instead of client requests. */
  readonly faultShare: number;
  readonly operationShare: number;
  /** Whether faults mainly target the leader. */
  readonly leaderChurn: boolean;
  /**
   * How messages are passed between replicas: as shared objects, as frozen objects, or serialized as JSON.
   */
  readonly handling: "shared" | "frozen" | "text";
}

export function knobsOf({ seed, without }: Scenario): Knobs {
  const { faultRates, timing, options, ...knobs } = randomKnobs(seed);
  const { quiesceAfter, ...timingAwake } = timing;
  const slowDisks = without.has("slow-disks") ? { flush: NO_FAULTS.flush, diskFailure: 0 } : undefined;
  return {
    ...knobs,
    ...(without.has("five-replicas") && { founders: knobs.founders.slice(0, 3) }),
    ...(without.has("spares") && { spares: [] }),
    ...(without.has("preferred-leader") && { preferred: undefined }),
    ...(without.has("limits") && { limits: GENEROUS_LIMITS }),
    ...(without.has("gated-hosts") && { gated: false }),
    ...(without.has("drift") && { drift: 0 }),
    ...(without.has("lazy-hosts") && { lazy: 0 }),
    ...(without.has("bootstrap") && { faultyBootstrap: false }),
    timing: without.has("quiescence") ? timingAwake : timing,
    options: {
      ...options,
      ...(without.has("quiescence") && { startQuiesced: false }),
    },
    faultRates: {
      ...faultRates,
      ...slowDisks,
      ...(without.has("loss") && { loss: 0 }),
      ...(without.has("repetition") && { repetition: 0 }),
      ...(without.has("reordering") && { overtaken: 0 }),
    },
  };
}

/** Limits that are never reached. */
const GENEROUS_LIMITS: Limits = {
  entryBytes: 10 * COMMAND_BYTES,
  messageBytes: 100 * COMMAND_BYTES,
  inFlightMessages: 16,
  inFlightBytes: 500 * COMMAND_BYTES,
  uncommittedBytes: 1_000 * COMMAND_BYTES,
  committedBytes: 500 * COMMAND_BYTES,
};

/**
 * Picks random values for all settings, even for disabled features, so that disabling one doesn't change the
 * others.
 */
function randomKnobs(seed: number): Knobs {
  const random = new Random(streamOf(seed, 1));
  const size = random.chance(0.4) ? 5 : 3;
  const heartbeatInterval = random.pick([20, 50, 75]);
  const leaderStickiness = heartbeatInterval * random.pick([2, 4]);
  const longest = leaderStickiness * random.pick([1.5, 2, 3]);
  const quiesceAfter = random.pick([400, 1_500]);
  const quiesces = random.chance(0.3);
  const checkQuorum = random.chance(0.8);
  const drift = random.pick([0, 0, 0.02, 0.3]);
  const leaderChurn = random.chance(0.3);
  const tight = random.chance(leaderChurn ? 0.8 : 0.4);
  return {
    founders: ["r1", "r2", "r3", "r4", "r5"].slice(0, size),
    spares: ["r6", "r7"],
    timing: {
      heartbeatInterval,
      leaderStickiness,
      electionTimeout: [leaderStickiness, longest],
      ...(quiesces && { quiesceAfter }),
      ...(seed % 2 === 1 && { commitNoticeAfter: heartbeatInterval / 5 }),
    },
    slack: seed % 7 === 3 ? leaderStickiness : 0,
    preferred: random.chance(0.2) ? "r1" : undefined,
    limits: {
      ...GENEROUS_LIMITS,
      ...(tight && {
        messageBytes: COMMAND_BYTES * random.between(1, 5),
        inFlightMessages: random.between(1, 4),
        inFlightBytes: COMMAND_BYTES * random.between(1, 10),
        uncommittedBytes: COMMAND_BYTES * random.between(5, 50),
        committedBytes: COMMAND_BYTES * random.between(1, 10),
      }),
    },
    options: {
      checkQuorum,
      preVote: random.chance(checkQuorum ? 0.9 : 0.5),
      startQuiesced: quiesces && random.chance(0.5),
      ...(seed % 4 === 1 && { mayLag: () => true }),
    },
    gated: random.chance(0.4),
    drift,
    wholeMilliseconds: random.chance(0.5),
    lazy: random.chance(0.5) ? random.pick([0.1, 0.5]) : 0,
    faultRates: {
      loss: random.pick([0, 0.02, 0.1, 0.3]),
      repetition: random.pick([0, 0.05, 0.5]),
      delay: random.pick<readonly [number, number]>([
        [1, 5],
        [1, 10],
        [0, 60],
      ]),
      overtaken: random.pick([0, 0.02, 0.1]),
      flush: random.pick<readonly [number, number]>([
        [0, 0],
        [0, 4],
        [0, 40],
      ]),
      diskFailure: random.pick([0, 0, 0.002]),
    },
    faultyBootstrap: random.chance(0.2),
    beginsLed: random.chance(0.6),
    pace: random.pick([4, 8, 15, 40]),
    faultShare: leaderChurn ? random.pick([0.2, 0.5]) : random.pick([0.05, 0.15, 0.3]),
    operationShare: leaderChurn ? 0.1 : random.pick([0.3, 0.6]),
    leaderChurn,
    handling: seed % 16 === 5 ? "frozen" : seed % 16 === 11 ? "text" : "shared",
  };
}

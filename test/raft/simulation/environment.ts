/** The environment that all processes of a simulation share. */
import type { Message } from "../../../src/raft/index.ts";
import type { Checks } from "./checks.ts";
import type { Host } from "./host.ts";
import type { Random } from "./random.ts";
import type { FaultRates, Knobs } from "./scenario.ts";
import type { Schedule } from "./schedule.ts";
import type { Command } from "./state-machine.ts";
import type { RunStats } from "./stats.ts";
import type { Transcript } from "./transcript.ts";

export interface Environment {
  readonly knobs: Knobs;
  readonly schedule: Schedule;
  /** The seed from which all of the environment's random streams are derived. */
  readonly randomSeed: number;
  randomFor(name: string): Random;
  readonly checks: Checks;
  readonly transcript: Transcript;
  readonly figures: RunStats;
  readonly faultRates: FaultRates;
  transmit(from: Host, message: Message<Command>, delay: number): void;
  /** Called when a replica wins an election. */
  elected(host: Host): void;
  /** Starts peer discovery for a process that hasn't been bootstrapped. */
  discoverPeers(host: Host): void;
}

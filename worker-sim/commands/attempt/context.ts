import type { ArtifactCache } from "../../artifacts/cache.ts";
import type { ProofJob } from "../../contract/proof-job.ts";
import type { ProveOptions } from "../../contract/prover.ts";
import type { ThreadProver } from "../../prover/thread-prover.ts";
import type { CommandObserver } from "../../subprocess/run-command.ts";
import type { CalculatorTrust } from "../calculator-trust.ts";
import type { CommandCircuits } from "../command-circuits.ts";
import type { CommandProblems } from "../command-problems.ts";
import type { CrashHistory } from "../crash-history.ts";
import type { FailedOutputs } from "../failed-outputs.ts";
import type { LongRunningJobs } from "../long-running-jobs.ts";
import type { Slots } from "../slots.ts";

/** What the pool provides to a command prover. */
export interface CommandServices {
  readonly cache: ArtifactCache;
  /** Computes witnesses for commands that use `{witness}`. */
  readonly threads: Pick<ThreadProver, "size" | "assist">;
  /** The pool's own environment, without its token. */
  readonly env: NodeJS.ProcessEnv;
  readonly failed_outputs?: FailedOutputs | undefined;
  readonly spectator?: CommandObserver;
}

/** The parts of a command prover that all of its attempts share. */
export interface CommandContext extends CommandServices {
  readonly circuits: CommandCircuits;
  readonly slots: Slots;
  readonly problems: CommandProblems;
  readonly longRunning: LongRunningJobs;
  readonly crashes: CrashHistory;
  readonly calculate: CalculatorTrust;
}

/** One attempt to prove a task. */
export interface Attempt extends ProveOptions {
  readonly job: ProofJob;
  /** The attempt's private working directory, which is initially empty. */
  readonly directory: string;
  /** Aborted when the job is stopped or the prover closes. */
  readonly signal: AbortSignal;
}

import type { ArtifactCache } from "../artifacts/cache.ts";
import type { PoolLog } from "../log.ts";
import type { WorkerProblem } from "../machine/problems.ts";
import type { CommandCircuits } from "./command-circuits.ts";
import { type CommandGroup, foreignGpus } from "./provers-file.ts";
import type { Slots } from "./slots.ts";
import { findRelativePaths, whyNotStartable } from "./startable.ts";

/**
 * How long the worker stops taking a circuit's tasks after its command fails to start. This applies to causes
 * that our checks can't detect, such as a missing dynamic loader.
 */
const NOT_STARTED_MS = 30_000;

interface CommandProblemsOptions {
  readonly group: CommandGroup;
  readonly circuits: CommandCircuits;
  readonly slots: Slots;
  readonly cache: ArtifactCache;
  readonly env: NodeJS.ProcessEnv;
}

/**
 * Finds the reasons why a group's commands can't run on this machine, so that the worker stops taking their
 * tasks.
 */
export class CommandProblems {
  readonly #options: CommandProblemsOptions;
  /** Maps each entry whose script can't be found to an error message. `checkEntries` fills it in. */
  readonly #missingScripts = new Map<string, string>();
  /**
   * The latest start failure of each circuit's command. `until` is its expiry time, as a `Date.now()`
   * timestamp.
   */
  readonly #startFailures = new Map<string, { readonly reason: string; readonly until: number }>();

  constructor(options: CommandProblemsOptions) {
    this.#options = options;
  }

  /** Warns about likely mistakes in the provers file. Call it once, at startup. */
  checkEntries(log: PoolLog | undefined): void {
    const { group, env } = this.#options;
    for (const [circuit, command] of Object.entries(group.commands)) {
      const { witness = [], run, check = [] } = command;
      const foreign = foreignGpus(command, env);
      if (foreign !== undefined) log?.(foreign, { circuit }, "warn");
      const found = [witness, run, check].flatMap((line) =>
        group.folder ? findRelativePaths(line, group.folder) : [],
      );
      for (const { reason, certain } of found) {
        log?.(reason, { circuit }, "warn");
        if (certain) this.#missingScripts.set(circuit, reason);
      }
    }
  }

  recordStartFailure(circuit: string, reason: string): void {
    this.#startFailures.set(circuit, { reason, until: Date.now() + NOT_STARTED_MS });
  }

  async find(): Promise<readonly WorkerProblem[]> {
    const { cache, slots, circuits } = this.#options;
    const reason = await cache.diskProblem();
    if (reason !== undefined) return [{ reason }];
    const problems: WorkerProblem[] = Array.from(new Set(slots.gpusInCooldown), (gpu) => ({
      reason: `GPU ${gpu} is temporarily disabled, because it failed three times in a row while another GPU kept working. The pool will try it again within ten minutes.`,
      partial: true,
    }));
    const byEntry = new Map<string, string | undefined>();
    for (const circuit of [...circuits.served.keys()]) {
      const entry = circuits.entryOf(circuit);
      if (!byEntry.has(entry)) byEntry.set(entry, await this.#entryProblem(entry));
      // Our checks found the cause, so they will also notice when it is fixed. Drop the recorded start
      // failure, so that the circuit can resume without waiting for it to expire.
      if (byEntry.get(entry) !== undefined) this.#startFailures.delete(circuit);
      const failed = this.#startFailures.get(circuit);
      const reason = byEntry.get(entry) ?? (failed && Date.now() < failed.until ? failed.reason : undefined);
      if (reason !== undefined) problems.push({ circuit, reason });
    }
    return problems;
  }

  async #entryProblem(entry: string): Promise<string | undefined> {
    const { group, env } = this.#options;
    if (this.#missingScripts.has(entry)) return this.#missingScripts.get(entry);
    for (const field of ["witness", "run", "check"] as const) {
      const reason = await whyNotStartable(group.commands[entry]?.[field] ?? [], field, env.PATH);
      if (reason) return reason;
    }
    return undefined;
  }
}

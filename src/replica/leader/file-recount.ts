/**
 * Confirms that the leader's file tables are intact before it sweeps. A sweep deletes objects from a store that
 * all hosts share, so no other replica can correct it. If our disk had lost the write that added a reference,
 * we would delete a file that a task still needs.
 */
import { sleep } from "../../runtime/timers.ts";
import { log } from "../../telemetry/log.ts";
import { isRecordDamage } from "../storage/damage.ts";
import type { Store } from "../storage/store.ts";

const TABLES: readonly string[] = ["files", "file_dues"];
/**
 * How long the result of a recount stands, whether it allows sweeps or pauses them. Recounting before every sweep
 * would cost too much, so a write that is lost within this time can go unnoticed.
 */
const RESULT_MS = 600_000;
/** The delay between steps, which leaves time for other work. */
const STEP_MS = 20;

export interface FileRecountOptions {
  readonly store: Store;
  /** Returns the current log time. */
  readonly now: () => number;
  /** Runs `input` as one event in the replica's engine. */
  readonly event: (input: () => void) => void;
}

export class FileRecount {
  readonly #options: FileRecountOptions;
  #isRunning = false;
  #passedAt = Number.NEGATIVE_INFINITY;
  #failedAt = Number.NEGATIVE_INFINITY;
  #closed = false;

  constructor(options: FileRecountOptions) {
    this.#options = options;
  }

  get isRunning(): boolean {
    return this.#isRunning;
  }

  /** The earliest time at which another recount should start, if the last one failed. */
  get pausedUntil(): number {
    return this.#failedAt + RESULT_MS;
  }

  /** Whether a recent recount has passed, and no other one, such as an export's, has failed since. */
  get hasPassed(): boolean {
    const { store, now } = this.#options;
    const { tallies } = store.records.tableSet;
    return (
      now() < this.#passedAt + RESULT_MS && TABLES.every((kind) => tallies.of(kind)?.damage === undefined)
    );
  }

  /** Starts a recount. Tables have no totals before state machine version 16, in which case it passes. */
  start(): void {
    const { store, now } = this.#options;
    const recount = store.records.tableSet.recount((kind) => TABLES.includes(kind));
    this.#isRunning = true;
    this.#repeat(() => {
      try {
        if (!store.errors.tolerated(() => recount.step())) return;
        this.#passedAt = now();
        // The recount skips a table without totals, which may have none because it is damaged.
        if (!this.hasPassed) this.#failedAt = now();
      } catch (error) {
        if (!(error instanceof Error && store.errors.includes(error))) throw error;
        // The store reports damage itself. A read also fails if a repair has just replaced the tables.
        if (!isRecordDamage(error))
          log({
            level: "warn",
            replica: "leader",
            message: "could not recount the files, will retry",
            error: String(error),
          });
        this.#failedAt = now();
      }
      this.#isRunning = false;
    });
  }

  close(): void {
    this.#closed = true;
  }

  /** Runs each step as an event, so that the leader reacts to the last one. */
  #repeat(step: () => void): void {
    void sleep(STEP_MS).then(() => {
      if (this.#closed) return;
      this.#options.event(() => {
        step();
        if (this.#isRunning) this.#repeat(step);
      });
    });
  }
}

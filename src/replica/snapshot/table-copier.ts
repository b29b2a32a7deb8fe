/**
 * Replaces this replica's tables with a copy of another member's, for as long as they are known to be wrong.
 * It needs neither a leader nor a quorum, and runs on its own timer, so it also works in an idle cluster.
 */
import { sleep } from "../../runtime/timers.ts";
import type { SnapshotReceiver } from "./snapshot-receiver.ts";

/** The delay after every member has failed to provide a usable copy. */
const RETRY_MS = 10_000;

export interface TableCopierOptions {
  readonly isNeeded: () => boolean;
  /** Whether the last copy didn't last. We then wait first, so that a failing disk can't cause a tight loop. */
  readonly isRecurring: () => boolean;
  /** The other members, in the order in which to try them. */
  readonly sources: () => readonly string[];
  /** Asks a member to write a checkpoint, and resolves to whether it responded. */
  readonly checkpoint: (member: string) => Promise<boolean>;
  readonly receiver: SnapshotReceiver;
}

export class TableCopier {
  readonly #options: TableCopierOptions;
  #isRunning = false;

  constructor(options: TableCopierOptions) {
    this.#options = options;
  }

  /** Starts copying if that is necessary and possible, and isn't already in progress. */
  update(): void {
    if (!this.#isRunning && this.#canStart) void this.#run();
  }

  get #canStart(): boolean {
    return this.#options.isNeeded() && this.#options.sources().length > 0;
  }

  async #run(): Promise<void> {
    const { isNeeded, sources, checkpoint, receiver } = this.#options;
    this.#isRunning = true;
    if (this.#options.isRecurring()) await sleep(RETRY_MS);
    while (this.#canStart) {
      for (const member of sources())
        if (isNeeded() && (await checkpoint(member)) && isNeeded()) await receiver.copyFrom(member);
      if (isNeeded()) await sleep(RETRY_MS);
    }
    this.#isRunning = false;
  }
}

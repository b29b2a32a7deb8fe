/**
 * Receives the snapshots that the leader offers. It downloads the leader's tables into a staging copy, and
 * passes the snapshot to the Raft core once that is complete. The current tables are untouched until then.
 *
 * An interrupted download leaves its rows for the next attempt, even across a restart. Most of them can be
 * reused, because finished tasks don't change.
 */

import type { StorageCapacity } from "../../config/storage-capacity.ts";
import type { EventLoop } from "../../protocol/event-loop.ts";
import { Unreadable } from "../../protocol/versions.ts";
import type { SnapshotDescriptor, SnapshotOffer } from "../../raft/index.ts";
import { sleep } from "../../runtime/timers.ts";
import { isRecordDamage } from "../storage/damage.ts";
import type { Store } from "../storage/store.ts";
import { RepairSpace } from "./repair-space.ts";
import { SnapshotDownload } from "./snapshot-download.ts";
import type { TransferRequest, TransferResponse } from "./snapshot-sender.ts";

const ATTEMPTS_MAX = 20;
const RETRY_DELAY_MS = 100;
/**
 * The maximum number of download attempts per offer. A download starts over if the sender restarts or its
 * tables change too quickly.
 */
const STARTS_MAX = 3;

export interface SnapshotReceiverOptions {
  readonly eventLoop: EventLoop;
  readonly store: Store;
  readonly capacity?: StorageCapacity | undefined;
  /** Sends a request to the snapshot's sender. Resolves to undefined if it is unreachable. */
  readonly ask: (sender: string, request: TransferRequest) => Promise<TransferResponse | undefined>;
  /**
   * Called when the staged tables are complete. They are dropped afterward, unless it has installed them.
   *
   * @param offer The leader's offer, or undefined if we asked for the copy.
   */
  readonly install: (snapshot: SnapshotDescriptor, offer: SnapshotOffer | undefined) => void;
  /** Called after a storage error. */
  readonly failed: (error: unknown) => void;
  readonly log: (text: string) => void;
}

class Aborted extends Error {}

/** A download that we asked for. Its term is 0, so that any offer from a leader takes priority. */
interface OwnRequest {
  readonly type: "own-request";
  readonly from: string;
  readonly term: 0;
}

export class SnapshotReceiver {
  readonly #options: SnapshotReceiverOptions;
  readonly #space: RepairSpace;
  #offer: SnapshotOffer | OwnRequest | undefined;
  /** Resolves when the current downloads have finished. */
  #running = Promise.resolve();
  #closed = false;
  /**
   * Stops waiting for the current sender. We switch promptly, because a new leader may be unable to commit
   * until we have its snapshot.
   */
  #stopWaiting = (): void => {};
  /**
   * Whether writes on the sender have forced this download to redo work. If so, we stop yielding to the event
   * loop between chunks, because the download might otherwise never finish.
   */
  #overtaken = false;

  constructor(options: SnapshotReceiverOptions) {
    this.#options = options;
    this.#space = new RepairSpace(options.store, options.capacity, options.log);
  }

  /** Says how much disk space a copy that we have asked for is waiting for, if it is. */
  get shortage(): string | undefined {
    return this.#space.shortage;
  }

  get active(): boolean {
    return this.#offer !== undefined;
  }

  close(): void {
    this.#closed = true;
  }

  /**
   * Handles a snapshot offer. The Raft core resends offers, so a duplicate doesn't restart a download in
   * progress.
   */
  offered(offer: SnapshotOffer): void {
    const { from, term } = offer;
    const known = this.#offer;
    if (known !== undefined && (known.from === from || known.term >= term)) {
      if (known.from === from) this.#offer = { ...offer, term: Math.max(term, known.term) };
      return;
    }
    this.#offer = offer;
    if (known === undefined) this.#running = this.#run().catch(this.#options.failed);
    else this.#stopWaiting();
  }

  /**
   * Downloads a member's tables, unless another download is in progress. Resolves when either one has
   * finished, successfully or not.
   */
  copyFrom(from: string): Promise<void> {
    if (this.#offer !== undefined) return this.#running;
    this.#offer = { type: "own-request", from, term: 0 };
    this.#running = this.#run().catch(this.#options.failed);
    return this.#running;
  }

  async #run(): Promise<void> {
    const { log, store } = this.#options;
    while (this.#offer !== undefined && !this.#closed) {
      const offer = this.#offer;
      const installed = await this.#download(offer).catch((error: unknown) => {
        // The rows of an earlier download may have been damaged since.
        if (isRecordDamage(error)) store.dropStaged();
        else if (!(error instanceof Aborted || error instanceof Unreadable)) throw error;
        log(`snapshot: from ${offer.from} not installed: ${error.message}`);
        return false;
      });
      if (installed || this.#offer.from === offer.from) this.#offer = undefined;
    }
  }

  async #download(offer: SnapshotOffer | OwnRequest): Promise<boolean> {
    const { store, log } = this.#options;
    const { from } = offer;
    this.#overtaken = false;
    if (offer.type === "own-request" && !(await this.#hasSpace(from))) return false;
    log(`snapshot: pulling from ${from}${"snapshot" in offer ? ` index=${offer.snapshot.last.index}` : ""}`);
    for (let attempt = 1; attempt <= STARTS_MAX; attempt++) {
      const pull = this.#startDownload(from);
      const outcome = await pull.run();
      if (outcome.type === "differs") log(`snapshot: from ${from} rejected: ${outcome.detail}`);
      if (outcome.type !== "complete") continue;
      const { snapshot } = outcome;
      this.#throwIfSuperseded(from);
      const latest = this.#offer ?? offer;
      this.#options.install(snapshot, latest.type === "snapshot-offer" ? { ...latest, snapshot } : undefined);
      store.dropStaged();
      this.#space.reset();
      log(`snapshot: installed index=${snapshot.last.index} ${pull.summary}`);
      pull.end("delivered");
      return true;
    }
    throw new Aborted(`the download was started ${STARTS_MAX} times without finishing`);
  }

  #startDownload(from: string): SnapshotDownload {
    const { store } = this.#options;
    const tables = store.stageTables();
    return new SnapshotDownload({
      tables,
      fill: (work) => store.fillStaged(tables, work),
      ask: async (request) => {
        const response = await this.#requestWithRetry(from, request);
        if (response.type !== "rows" || !response.totals || tables.tallies.isComplete) return response;
        // A new host doesn't know yet that it may store checksums and totals. Start over with them, or a row that
        // its disk loses before the first count would never be noticed.
        store.allowTotals();
        store.dropStaged();
        return { type: "unknown" };
      },
      tell: (request) => void this.#options.ask(from, request),
    });
  }

  /** Whether there is space for a repair. We accept a leader's offer regardless, because we can't work without it. */
  async #hasSpace(from: string): Promise<boolean> {
    const capacity = await this.#space.capacity();
    this.#throwIfSuperseded(from);
    return this.#offer?.type !== "own-request" || this.#space.allowsCopy(capacity);
  }

  /** Sends a request, retrying until the sender responds or we run out of attempts. */
  async #requestWithRetry(from: string, request: TransferRequest): Promise<TransferResponse> {
    if (this.#offer?.type === "own-request" && !(await this.#hasSpace(from)))
      throw new Aborted("the disk is too full, so the partial copy was dropped");
    for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt++) {
      const response = await new Promise<TransferResponse | undefined>((resolve, reject) => {
        this.#stopWaiting = () => resolve(undefined);
        this.#options.ask(from, request).then(resolve, reject);
      });
      if (response !== undefined && response.type !== "rows") this.#overtaken = true;
      if (!this.#overtaken) await this.#options.eventLoop.yield();
      this.#throwIfSuperseded(from);
      if (response !== undefined) return response;
      await sleep(RETRY_DELAY_MS);
      this.#throwIfSuperseded(from);
    }
    throw new Aborted(`${from} is not responding`);
  }

  /** Aborts the download if this replica has stopped, or a newer leader has offered a snapshot. */
  #throwIfSuperseded(from: string): void {
    if (this.#closed) throw new Aborted("this replica was stopped");
    if (this.#offer?.from !== from) throw new Aborted(`${this.#offer?.from} offered a different snapshot`);
  }
}

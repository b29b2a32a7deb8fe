/**
 * Takes snapshots that a leader offers: downloads the leader's tables into staged tables, and passes the snapshot to the Raft core
 * when they are complete. The tables in use do not change until then. An interrupted download leaves its rows for the next one,
 * also after a restart. Most of them need not be sent again, because ended tasks do not change.
 */

import { nextTurn } from "../../protocol/next-turn.ts";
import { sleep } from "../../protocol/sleep.ts";
import { Unreadable } from "../../protocol/versions.ts";
import type { SnapshotOffer } from "../../raft/index.ts";
import type { Store } from "../storage/store.ts";
import { SnapshotDownload } from "./snapshot-download.ts";
import type { TransferAnswer, TransferRequest } from "./snapshot-sender.ts";

const ATTEMPTS_MAX = 20;
const ATTEMPT_PAUSE_MS = 100;
/** The most downloads for one offer. A download starts again if the sender was restarted, or its tables change too fast. */
const STARTS_MAX = 3;

export interface SnapshotReceiverOptions {
  readonly store: Store;
  /** Resolves with undefined if the sender could not be reached. */
  readonly ask: (sender: string, request: TransferRequest) => Promise<TransferAnswer | undefined>;
  /** The staged tables are complete: the core decides whether they replace those in use. */
  readonly install: (offer: SnapshotOffer) => void;
  /** The storage failed. */
  readonly failed: (error: unknown) => void;
  readonly log: (text: string) => void;
}

class Aborted extends Error {}

export class SnapshotReceiver {
  readonly #options: SnapshotReceiverOptions;
  #offer: SnapshotOffer | undefined;
  #closed = false;
  /** Ends the wait for the sender's answer. A new leader may be unable to commit until this replica has its snapshot. */
  #stopWaiting = (): void => {};
  /** Writes have set this download back. If it went on pausing for them, it might never end. */
  #overtaken = false;

  constructor(options: SnapshotReceiverOptions) {
    this.#options = options;
  }

  get active(): boolean {
    return this.#offer !== undefined;
  }

  close(): void {
    this.#closed = true;
  }

  /** Starts a download, unless one is in progress: the core repeats offers. */
  offered(offer: SnapshotOffer): void {
    const { from, term } = offer;
    const known = this.#offer;
    if (known !== undefined && (known.from === from || known.term >= term)) {
      if (known.from === from) this.#offer = { ...offer, term: Math.max(term, known.term) };
      return;
    }
    this.#offer = offer;
    if (known === undefined) this.#run().catch(this.#options.failed);
    else this.#stopWaiting();
  }

  async #run(): Promise<void> {
    const { log } = this.#options;
    while (this.#offer !== undefined && !this.#closed) {
      const offer = this.#offer;
      const took = await this.#download(offer).catch((error: unknown) => {
        if (!(error instanceof Aborted || error instanceof Unreadable)) throw error;
        log(`snapshot: from ${offer.from} not installed: ${error.message}`);
        return false;
      });
      if (took || this.#offer.from === offer.from) this.#offer = undefined;
    }
  }

  async #download(offer: SnapshotOffer): Promise<boolean> {
    const { store, log } = this.#options;
    const { from } = offer;
    this.#overtaken = false;
    log(`snapshot: pulling from ${from} index=${offer.snapshot.last.index}`);
    for (let beginning = 1; beginning <= STARTS_MAX; beginning++) {
      const pull = this.#startDownload(from);
      const outcome = await pull.run();
      if (outcome.type === "differs") log(`snapshot: from ${from} rejected: ${outcome.detail}`);
      if (outcome.type !== "complete") continue;
      const { snapshot } = outcome;
      this.#throwIfSuperseded(from);
      this.#options.install({ ...(this.#offer ?? offer), snapshot });
      store.dropStaged();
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
      ask: (request) => this.#ask(from, request),
      tell: (request) => void this.#options.ask(from, request),
    });
  }

  /** Repeats the request until there is an answer. */
  async #ask(from: string, request: TransferRequest): Promise<TransferAnswer> {
    for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt++) {
      const answer = await new Promise<TransferAnswer | undefined>((resolve, reject) => {
        this.#stopWaiting = () => resolve(undefined);
        this.#options.ask(from, request).then(resolve, reject);
      });
      if (answer !== undefined && answer.type !== "rows") this.#overtaken = true;
      if (!this.#overtaken) await nextTurn();
      this.#throwIfSuperseded(from);
      if (answer !== undefined) return answer;
      await sleep(ATTEMPT_PAUSE_MS);
      this.#throwIfSuperseded(from);
    }
    throw new Aborted(`${from} is not responding`);
  }

  /** A newer leader's offer replaces this one. */
  #throwIfSuperseded(from: string): void {
    if (this.#closed) throw new Aborted("this replica was stopped");
    if (this.#offer?.from !== from) throw new Aborted(`${this.#offer?.from} offered a different snapshot`);
  }
}

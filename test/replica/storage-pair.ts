/** Helpers for transferring a snapshot directly from one replica's storage to another's. */
import { deepStrictEqual } from "node:assert";
import { type DownloadOutcome, SnapshotDownload } from "../../src/replica/snapshot/snapshot-download.ts";
import {
  SnapshotSender,
  type TransferRequest,
  type TransferResponse,
} from "../../src/replica/snapshot/snapshot-sender.ts";
import { Store } from "../../src/replica/storage/store.ts";
import type { RecordKey } from "../../src/state-machine/record-store.ts";
import { storedRecords } from "../support/records.ts";
import { Disk, storageOn } from "./platform.ts";

const CONFIGURATION = { type: "stable", voters: ["a"], learners: [] } as const;
const OTHER = "other";

/** A replica's storage with events in its tables. */
export class ReplicaStorage {
  readonly disk = new Disk();
  readonly store = new Store(storageOn(this.disk));
  readonly sending = new SnapshotSender(this.store, () => {});
  #index = 0;

  constructor() {
    this.store.openRecords();
  }

  /** Writes a checkpoint with these events. An event whose text is `undefined` is deleted. */
  checkpoint(
    events: Iterable<readonly [seq: number, text: string | undefined]>,
    others: readonly RecordKey[] = [],
  ): void {
    const { records } = this.store;
    const changed = [...others];
    for (const [seq, text] of events) {
      const key = String(seq);
      if (text === undefined) records.delete("events", key);
      else records.put("events", key, { v: 1, seq, log_index: seq, time: 0, kind: "noted", body: text });
      changed.push({ table: "events" as const, key });
    }
    this.#index += changed.length;
    const last = { index: this.#index, term: 1, time: 0 };
    const handle = this.store.handle(this.#index);
    this.sending.checkpointWritten();
    this.store.writeCheckpoint({ last, configuration: CONFIGURATION, handle }, changed, (table, key, body) =>
      this.sending.recordChanging(table, key, body),
    );
  }
}

interface Transfer {
  readonly outcome: DownloadOutcome;
  readonly pull: SnapshotDownload;
  readonly answers: readonly TransferResponse[];
}

/**
 * Downloads the tables of `from` into the staging tables of `into`. Rows that are already staged aren't
 * cleared first.
 *
 * @param before Runs before each request. It may change the state, or return "lost" to drop the response.
 */
export async function transfer(
  from: ReplicaStorage,
  into: ReplicaStorage,
  before: (request: TransferRequest, nth: number) => "lost" | undefined = () => undefined,
  garble: (text: string) => string = (text) => text,
): Promise<Transfer> {
  const generation = into.store.stageTables();
  const responses: TransferResponse[] = [];
  const pull = new SnapshotDownload({
    tables: generation,
    fill: (work) => into.store.fillStaged(generation, work),
    ask: async (request) => {
      for (;;) {
        const fate = before(request, responses.length);
        // Serialize the response, as the real transport does.
        const text = JSON.stringify(from.sending.answer(OTHER, request, 0));
        const response = JSON.parse(garble(text)) as TransferResponse;
        if (fate === "lost") continue;
        responses.push(response);
        return response;
      }
    },
    tell: (request) => void from.sending.answer(OTHER, request, 0),
  });
  return { outcome: await pull.run(), pull, answers: responses };
}

/**
 * Returns the records in a table set as sorted strings. Defaults to the staging set, which a download writes
 * to.
 */
export function stagedRecords(into: ReplicaStorage, number = 1): readonly string[] {
  return storedRecords((query) => into.disk.exec(query, []).rows, number)
    .map((record) => record.join(" "))
    .sort();
}

export function expectSameRecords(from: ReplicaStorage, into: ReplicaStorage): void {
  deepStrictEqual(stagedRecords(into), stagedRecords(from, 0));
}

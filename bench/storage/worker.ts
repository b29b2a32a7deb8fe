/**
 * Runs one replica's storage on its own, for sections/operation-storage.ts. `/ROUNDS/SIZE/STORED` writes ROUNDS
 * checkpoints with SIZE new operations each. Once there are STORED operations, each new one replaces the oldest.
 *
 * This file is also copied into the last release's checkout, so it must work with that code too.
 */
import { DurableObject } from "cloudflare:workers";
import { murmur3 } from "../../src/replica/storage/checksum.ts";
import { Store } from "../../src/replica/storage/store.ts";
import type { OperationRecord } from "../../src/state-machine/records.ts";
import { RULES_VERSION } from "../../src/state-machine/rules.ts";
import { FRESH, META } from "../../src/state-machine/state/meta.ts";

/** The number of commands that a busy replica applies together. */
const BATCH = 20;
const CONFIGURATION = { type: "stable", voters: ["a"], learners: [] } as const;

/** Returns a random-looking ID that is as long as a UUID. */
function idOf(number: number): string {
  return [1, 2, 3, 4]
    .map((seed) => (murmur3(`${number}`, seed) >>> 0).toString(16).padStart(9, "0"))
    .join("");
}

function recordOf(id: string, number: number): OperationRecord {
  const position = { log_index: number, term: 1, time: 18e11 + number, expires_at: 19e11 + number };
  const payload = { payload: JSON.stringify("x".repeat(80)), payload_bytes: 82, digest: "d".repeat(64) };
  return {
    v: 1,
    operation_id: id,
    type: "bench",
    state: "COMMITTED",
    schema_version: 1,
    ...position,
    ...payload,
  };
}

export class Replica extends DurableObject {
  readonly #store = new Store(this.ctx.storage);
  #last = this.#store.checkpoint?.last.index ?? 0;

  constructor(context: DurableObjectState, env: object) {
    super(context, env);
    const store = this.#store;
    store.setState("identity", { name: "bench", incarnation: "1" });
    store.openRecords();
    while (!store.isChecksummed) store.addChecksums();
    while (!store.hasTotals) store.addTotals();
  }

  /** Returns the number of rows written. */
  async write(rounds: number, size: number, stored: number): Promise<number> {
    const store = this.#store;
    const before = store.rowsWritten;
    for (let round = 0; round < rounds; round++) {
      for (let count = 0; count < size; count += BATCH) this.#applyBatch(stored);
      // The log must reach as far as the checkpoint, or the store wouldn't open again.
      const last = { index: this.#last, term: 1, time: 0 };
      store.rowsWritten += store.log.restart(last);
      store.setState("log_start", last);
      store.records.put("meta", META, { ...FRESH, rules: RULES_VERSION });
      store.writeCheckpoint({ last, configuration: CONFIGURATION, handle: "" }, [
        { table: "meta", key: META },
      ]);
      await this.ctx.storage.sync();
    }
    return store.rowsWritten - before;
  }

  /** Makes the same calls as state-machine/apply/operations.ts. */
  #applyBatch(stored: number): void {
    const { records } = this.#store;
    const ids = Array.from({ length: BATCH }, (_, nth) => idOf(this.#last + 1 + nth));
    if (RULES_VERSION > 16) records.prefetch("operations", ids);
    for (const id of ids) {
      const oldest = ++this.#last - stored;
      if (oldest > 0) {
        const expired = records.get("operations", idOf(oldest), oldest);
        if (expired?.log_index !== oldest) throw new Error(`operation ${oldest} is missing`);
        records.delete("operations", expired.operation_id);
      }
      if (records.get("operations", id) ?? records.get("operations", id)) throw new Error(`${id} isn't new`);
      records.put("operations", id, recordOf(id, this.#last));
    }
  }
}

export default {
  async fetch({ url }, { REPLICA }) {
    const [rounds = 0, size = 0, stored = 0] = new URL(url).pathname.split("/").slice(1).map(Number);
    return Response.json(await REPLICA.getByName("bench").write(rounds, size, stored));
  },
} satisfies ExportedHandler<{ readonly REPLICA: DurableObjectNamespace<Replica> }>;

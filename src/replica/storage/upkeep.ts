/**
 * A replica's background work on its storage. After an upgrade, it adds checksums to the existing rows, and
 * then counts each table's first totals. It also recounts tables that are under suspicion.
 */
import { sleep } from "../../runtime/timers.ts";
import { RULE } from "../../state-machine/rules.ts";
import { isRecordDamage } from "./damage.ts";
import type { StoredDamage } from "./damage-record.ts";
import type { Recount } from "./recount.ts";
import type { Store } from "./store.ts";

/** The delay between steps, which leaves time for other work. */
const STEP_MS = 20;

export interface UpkeepOptions {
  readonly store: Store;
  /** The state machine version in effect. */
  readonly rules: () => number;
  /** Runs an event, which calls {@link Upkeep.step}. */
  readonly event: () => void;
  readonly log: (text: string) => void;
}

export class Upkeep {
  readonly #options: UpkeepOptions;
  #isPaused = false;
  /** The recount in progress, and the verdict that it would overturn. */
  #recount: { readonly steps: Recount; readonly verdict?: StoredDamage } | undefined;

  /** The store's records must be open. */
  constructor(options: UpkeepOptions) {
    this.#options = options;
    const { damage, records } = options.store;
    const verdict = damage.current;
    // No verdict is permanent, because the disk may have returned wrong data only for a while.
    if (verdict?.table !== undefined && records.tableSet.has(verdict.table))
      this.#recount = { verdict, steps: records.tableSet.recount((_, name) => name === verdict.table) };
  }

  /** Performs the next step, if one is due. Returns whether it may have written anything. */
  step(): boolean {
    if (this.#isPaused) return false;
    const { store, log, event } = this.#options;
    const writes = this.#needsChecksums || this.#needsTotals;
    if (this.#needsChecksums) {
      store.addChecksums();
      if (store.isChecksummed) log("storage: all rows have checksums");
    }
    if (this.#needsTotals) this.#addTotals();
    else this.#continueRecount();
    if (this.#needsChecksums || this.#needsTotals || this.#recount !== undefined) {
      // Use a timer of our own, so that the work continues in an idle cluster.
      this.#isPaused = true;
      void sleep(STEP_MS).then(() => {
        this.#isPaused = false;
        event();
      });
    }
    return writes;
  }

  /** Older releases can't maintain checksums or totals, so both wait until a rollback to them is impossible. */
  get #needsChecksums(): boolean {
    const { store, rules } = this.#options;
    return !store.isChecksummed && rules() >= RULE.checksums;
  }

  get #needsTotals(): boolean {
    const { store, rules } = this.#options;
    return store.canAddTotals && rules() >= RULE.totals;
  }

  #addTotals(): void {
    const { store, log } = this.#options;
    try {
      store.errors.tolerated(() => store.addTotals());
    } catch (error) {
      // A damaged key must not stop a replica that has no need for its row. We continue with the other tables.
      if (!isRecordDamage(error)) throw error;
    }
    if (store.hasTotals) log("storage: all tables have totals");
  }

  #continueRecount(): void {
    const { errors, damage, records } = this.#options.store;
    const { tableSet } = records;
    if (this.#recount === undefined && tableSet.tallies.some(({ isDoubted }) => isDoubted))
      this.#recount = { steps: tableSet.takeDoubts() };
    if (this.#recount === undefined) return;
    const { steps, verdict } = this.#recount;
    try {
      if (!errors.tolerated(() => steps.step())) return;
      if (verdict !== undefined && verdict === damage.current) damage.markRepaired();
    } catch (error) {
      // The store has recorded any damage. The read also fails if a snapshot has replaced the table.
      if (!(error instanceof Error && errors.includes(error))) throw error;
    }
    this.#recount = undefined;
  }
}

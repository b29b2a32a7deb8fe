/**
 * Withholds an export's last line, which marks it as complete, until a recount has shown that no row was
 * missing or outdated. An export looks its records up by key, so it would take a lost row for a deleted one.
 */
import { EXPORTED_TABLES, type Export } from "../state-machine/queries/export.ts";
import { isKnown, OPERATION_TABLES } from "./storage/record-kinds.ts";
import type { Recount } from "./storage/recount.ts";
import type { Store } from "./storage/store.ts";

/**
 * A large recount can outlast a proxy's idle timeout, so after this many steps we send a space. It becomes
 * trailing whitespace in the line before the last.
 */
const KEEP_ALIVE_STEPS = 64;

/** Whether an export relies on a table. Those that don't belong to one kind of record can hold any kind. */
export function isExported(table: string): boolean {
  return !isKnown(table) || [...EXPORTED_TABLES, ...OPERATION_TABLES].includes(table);
}

export class RecountedExport implements Export {
  readonly #store: Store;
  readonly #export: Export | undefined;
  /** The last line that we have read, and the line break before it. */
  #withheld = "";
  #recount: Recount | undefined;
  #steps = 0;
  /** The state machine's error, which we report unless the recount finds that a lost row has caused it. */
  #failure: Error | undefined;

  constructor(store: Store, start: () => Export) {
    this.#store = store;
    try {
      this.#export = start();
    } catch (error) {
      this.#fail(error);
    }
  }

  next(characters: number): ReturnType<Export["next"]> {
    if (this.#recount === undefined) {
      try {
        const chunk = this.#export?.next(characters);
        if (chunk === undefined) return undefined;
        this.#withheld += chunk.text;
        if (!chunk.done) return { text: this.#allButLastLine(), done: false };
        this.#startRecount();
      } catch (error) {
        this.#fail(error);
      }
    }
    if (this.#recount?.step()) {
      if (this.#failure !== undefined) throw this.#failure;
      return { text: this.#withheld, done: true };
    }
    const keepAlive = ++this.#steps % KEEP_ALIVE_STEPS === 0 ? " " : "";
    return { text: this.#allButLastLine() + keepAlive, done: false };
  }

  close(): void {
    this.#export?.close();
  }

  #startRecount(): void {
    this.#recount = this.#store.records.tableSet.recount(isExported);
  }

  #fail(error: unknown): void {
    if (!(error instanceof Error) || this.#store.errors.includes(error)) throw error;
    this.#failure = error;
    this.close();
    this.#startRecount();
  }

  #allButLastLine(): string {
    const text = this.#withheld;
    const end = Math.max(0, text.lastIndexOf("\n", text.length - 2));
    this.#withheld = text.slice(end);
    return text.slice(0, end);
  }
}

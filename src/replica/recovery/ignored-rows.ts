/**
 * Names the rows that are used despite their checksums, and makes sure that an export doesn't silently omit
 * their records. It would if the damage has changed a record's key or position, because the record then looks
 * as if it had been deleted.
 */
import type { Damage } from "../storage/damage.ts";

/** The log names every damaged row, but the replica's status describes only this many. */
const REPORTED_MAX = 10;
const REMEMBERED_MAX = 10_000;

/** For each kind of exported record, finds the field that identifies it, in both its row and its line. */
const IDENTIFIERS: readonly (readonly [table: RegExp, field: RegExp])[] = [
  [/\(table (tasks|sharing)_/, /"task_id":"[^"]*"/],
  [/\(table (numbered_)?operations_/, /"operation_id":"[^"]*"/],
  [/\(table events_/, /"seq":\d+,/],
];

/**
 * Lists the tasks and operations in a segment or a log row. It doesn't parse the row, which may no longer be
 * valid JSON.
 */
function recordsIn(body: string): string {
  return [...new Set(body.match(/"(task|operation)_id":"[^"]{1,256}"/g))].join(" ");
}

export class IgnoredRows {
  last: Damage | undefined;
  readonly #log: (text: string) => void;
  readonly #logged = new Set<string>();
  readonly #reported = new Set<string>();
  /** For each export in progress, the damaged records that it has read but not yet sent. */
  readonly #awaited = new Set<Map<string, Damage>>();

  constructor(log: (text: string) => void) {
    this.#log = log;
  }

  add(damage: Damage, body: string): void {
    this.last = damage;
    const [identifier] = IDENTIFIERS.find(([table]) => table.test(damage.message))?.[1].exec(body) ?? [];
    if (identifier !== undefined) for (const awaited of this.#awaited) awaited.set(identifier, damage);
    if (this.#logged.has(damage.logged)) return;
    if (this.#logged.size < REMEMBERED_MAX) this.#logged.add(damage.logged);
    if (this.#reported.size < REPORTED_MAX) this.#reported.add(damage.message);
    const records = recordsIn(body);
    this.#log(`storage: ignored a ${damage.logged}${records && `; it mentions ${records}`}`);
  }

  /** A sentence to append to the replica's status, or an empty string. */
  get summary(): string {
    if (this.#logged.size === 0) return "";
    return `. Its log names the ${this.#logged.size} rows that it has ignored: ${[...this.#reported].join("; ")}`;
  }

  /**
   * Logs that a row has stopped an export, and returns a message for the client. We leave out the original
   * error, because a syntax error quotes the row, which can hold private inputs.
   */
  stop(damage: Damage): string {
    const reason =
      damage.table === undefined ? "it can't use the row with a" : "it needs a lost row. There is a";
    const cause = `the export has stopped, because ${reason}`;
    this.#log(`storage: ${cause} ${damage.logged}`);
    return `${cause} ${damage.message}`;
  }

  /** Starts an export, and makes it fail before its last line if it lacks one of the damaged records. */
  requireAllIn(start: () => Response | undefined): Response | undefined {
    // The export may read its first rows immediately.
    const awaited = new Map<string, Damage>();
    this.#awaited.add(awaited);
    let response: Response | undefined;
    try {
      response = start();
    } finally {
      if (response === undefined) this.#awaited.delete(awaited);
    }
    return response && this.#watch(response, awaited);
  }

  #watch(response: Response, awaited: Map<string, Damage>): Response {
    const reader = (response.body as ReadableStream<Uint8Array>).getReader();
    const decoder = new TextDecoder();
    const next = async (): Promise<Uint8Array | undefined> => {
      const { value } = await reader.read().catch((error: unknown) => {
        throw this.last === undefined ? error : new Error(this.stop(this.last));
      });
      // A line is never split between two chunks.
      const text = decoder.decode(value);
      for (const identifier of awaited.keys()) if (text.includes(identifier)) awaited.delete(identifier);
      const [omitted] = awaited.values();
      if (omitted !== undefined && /^{"type":"end"/m.test(text)) throw new Error(this.stop(omitted));
      return value;
    };
    const body = new ReadableStream<Uint8Array>({
      pull: async (controller) => {
        let chunk: Uint8Array | undefined;
        try {
          chunk = await next();
        } finally {
          if (chunk === undefined) this.#awaited.delete(awaited);
        }
        if (chunk === undefined) controller.close();
        else controller.enqueue(chunk);
      },
      cancel: (reason) => {
        this.#awaited.delete(awaited);
        return reader.cancel(reason);
      },
    });
    return new Response(body, response);
  }
}

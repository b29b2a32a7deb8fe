/**
 * A real state machine, with an independent record of what happened to each operation that it committed. It
 * answers the client's requests for the feed and the list of operations without any I/O.
 */
import { expect } from "vitest";
import { renderOperation } from "../../src/api/render.ts";
import { type PendingOperations, queryWithPending } from "../../src/replica/events/pending-operations.ts";
import {
  type Caller,
  type Command,
  type CommandBody,
  createStateMachine,
  type ExportLine,
  type Outcome,
  RULES_VERSION,
} from "../../src/state-machine/index.ts";
import type { OperationsPage } from "../../src/state-machine/views.ts";
import { putOperation, START } from "../state-machine/machine.ts";
import { createMemoryRecords } from "../support/memory-records.ts";

export interface Commit {
  readonly id: string;
  readonly index: number;
  readonly payload: string;
  readonly ttlMs: number;
  readonly expiresAt: number;
  readonly owner: string | undefined;
  /** The state machine version under which it first expired, was deleted or was lost in a restore. */
  goneUnder?: number;
}

export interface Put {
  readonly id: string;
  readonly payload: string;
  readonly ttlMs: number;
  readonly by: Caller | undefined;
  /** Whether its deadline has passed, so that it fails. */
  readonly isLate: boolean;
}

interface Backup {
  readonly lines: readonly ExportLine[];
  readonly live: ReadonlyMap<string, Commit>;
}

export class OperationLog {
  time = START;
  rules: number = RULES_VERSION;
  restores = 0;
  /** Every operation that was ever committed, by log index. */
  readonly commits = new Map<number, Commit>();
  /** The operations that should still be stored, by ID. */
  #live = new Map<string, Commit>();
  #records = createMemoryRecords();
  #machine = createStateMachine({ records: this.#records });
  #applied = 0;

  /** The last log index, as clients see it. */
  get head(): number {
    return this.#machine.feed.offset + this.#applied;
  }

  apply(body: CommandBody & { readonly by?: Caller }): Outcome {
    const index = ++this.#applied;
    const command = { v: this.rules, id: `${this.restores}-${index}`, ...body } as Command;
    return this.#machine.apply(command, { index, term: 1, time: this.time }).outcome;
  }

  /** Lets time pass. The state machine learns of it from the next entry. */
  pass(ms: number, entry: CommandBody): void {
    this.time += ms;
    this.apply(entry);
    this.#lose(({ expiresAt }) => expiresAt <= this.time);
  }

  /** Applies a PUT, and checks that it commits exactly if its ID is free. */
  put({ id, payload, ttlMs, by, isLate }: Put): void {
    const body = putOperation(id, { payload, ttl_ms: ttlMs, ...(isLate && { not_after: 0 }) });
    const outcome = this.apply({ ...body, ...(by && { by }) });
    const index = this.head;
    const isNew =
      outcome.type === "operation-applied" && outcome.state === "COMMITTED" && outcome.log_index === index;
    if (isNew !== (!isLate && !this.#live.has(id))) expect.fail(`${id}: ${JSON.stringify(outcome)}`);
    if (!isNew) return;
    const commit = { id, index, payload, ttlMs, expiresAt: this.time + ttlMs, owner: by?.owner };
    this.commits.set(index, commit);
    this.#live.set(id, commit);
  }

  delete(through: number): void {
    const isInLog = through <= this.head;
    expect(this.apply({ type: "delete-operations", through }).type).toBe(isInLog ? "done" : "refused");
    if (isInLog) this.#lose(({ index }) => index <= through);
  }

  /** Runs the leader's job that removes expired and deleted operations, at most this many times. */
  removeRecords(times: number): void {
    for (let left = times; left > 0 && this.#machine.hasExpiredRecords; left--)
      this.apply({ type: "forget-expired" });
  }

  /** Adds system events, as tasks would. */
  addSystemEvents(count: number): void {
    for (let left = count; left > 0; left--) {
      const index = ++this.#applied;
      this.#machine.elected(`replica-${index}`, { index, term: 1, time: this.time });
    }
  }

  /** Rebuilds the state machine from its records, as after a restart. */
  reload(): void {
    this.#machine.takeChanges();
    this.#machine = createStateMachine({ records: this.#records });
  }

  backUp(): Backup {
    const place = { export_id: `export-${this.head}`, cluster_id: "c", applied_index: this.#applied };
    const { text = "" } = this.#machine.export(place).next(Infinity) ?? {};
    const lines = text.trimEnd().split("\n");
    return { lines: lines.map((line) => JSON.parse(line)), live: new Map(this.#live) };
  }

  /** Imports a backup into a new cluster. */
  restore({ lines, live }: Backup): void {
    this.#lose((commit) => live.get(commit.id) !== commit);
    this.#live = new Map(live);
    this.#records = createMemoryRecords();
    this.#machine = createStateMachine({ records: this.#records });
    this.#applied = 0;
    this.restores++;
    // The new log indexes are derived from the time, and must be higher than all earlier ones.
    this.time += 10_000;
    const { export_id } = lines[0] as { readonly export_id: string };
    for (const [at, item] of lines.entries())
      this.apply({ type: "import-line", export_id, line: at + 1, item });
    this.#lose(({ expiresAt }) => expiresAt <= this.time);
  }

  /** Answers `GET /api/v1/operations?state=COMMITTED`. */
  list(after: number, limit: number, by: Caller | undefined): Response {
    const query = { type: "operations", state: "COMMITTED", after, limit, ...(by && { by }) } as const;
    const page = queryWithPending(this.#machine, { applied: this.#applied } as PendingOperations, query);
    const { items, complete_to = this.#applied, ...rest } = page as OperationsPage;
    const fields = JSON.stringify({ ...rest, request_id: "r" }).slice(1);
    const headers = { "x-raft-applied-index": String(complete_to) };
    return new Response(`{"items":[${items.map(renderOperation).join()}],${fields}`, { headers });
  }

  /**
   * Opens the feed of system events, or returns undefined if it doesn't contain the position. The returned
   * function reads the next server-sent events. Its result is empty at the end of the feed, and undefined if the
   * server would close the stream.
   */
  follow(after: string, by: Caller | undefined): ((limit: number) => string | undefined) | undefined {
    const { restores } = this;
    const { feed } = this.#machine;
    let cursor = feed.isAhead(after, this.#applied) ? undefined : feed.open(after, true, by);
    if (cursor === undefined) return undefined;
    return (limit) => {
      for (;;) {
        const chunk = cursor && this.#machine.feed.read(cursor, limit, Infinity);
        if (chunk === undefined || restores !== this.restores) return undefined;
        cursor = chunk.cursor;
        if (chunk.items.length > 0 || !chunk.more)
          return chunk.items.map(({ id, text }) => `id: ${id}\ndata: ${text}\n\n`).join("");
      }
    };
  }

  #lose(isGone: (commit: Commit) => boolean): void {
    for (const commit of this.#live.values()) {
      if (!isGone(commit)) continue;
      commit.goneUnder ??= this.rules;
      this.#live.delete(commit.id);
    }
  }
}

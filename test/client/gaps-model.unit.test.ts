/**
 * Runs the real `operations.committed` against the real state machine in seeded histories. `FROM` and `TO`
 * select the seeds. We check two guarantees:
 *
 * - Each committed operation is delivered whole, once and in order, or lies in a gap that was reported before
 *   the reader passed it. The exception is an operation that was gone before the upgrade was finalized.
 * - A reader that missed nothing hears nothing. The exceptions are separate tenants, and a restore.
 */
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { type CommittedOperation, createClient, type OperationGap } from "../../src/client/index.ts";
import type { Caller } from "../../src/state-machine/index.ts";
import { SYSTEM_EVENTS_MAX } from "../../src/state-machine/queries/event-feed.ts";
import { RULE } from "../../src/state-machine/rules.ts";
import { Random } from "../raft/simulation/random.ts";
import { seedCount } from "../support/seeds.ts";
import { type Commit, OperationLog, type Put } from "./operation-log.ts";

const { FROM = "1", TO = seedCount(80) } = process.env;
const STEPS = 120;
const DAY = 86_400_000;
const LIFETIMES = [[300, 3_000, 60_000, 100_000, DAY], [60_000], [2_000, 3_900], [1_000, DAY]] as const;
const TENANTS = [
  { owner: "ann", separate: true },
  { owner: "ben", separate: true },
] as const;
const FINISHED = Symbol("the reader has read everything");
const EVENT = { type: "append-event", kind: "Kind", body: "{}" } as const;

// Skip the client's pauses.
beforeAll(
  () => void vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] }).setTimerTickMode("nextTimerAsync"),
);
afterAll(() => void vi.useRealTimers());

/** Takes random steps on a cluster. Every tenth history has tenants, an upgrade, or restores. */
class History {
  readonly log = new OperationLog();
  readonly random: Random;
  /** The reader's token. */
  readonly by: Caller | undefined;
  /** Stops the reader, with either `FINISHED` or the error of a step. */
  readonly end = new AbortController();
  stepsLeft = STEPS;
  readonly #lifetimes: readonly [number, ...number[]];
  readonly #hasRestores: boolean;
  #backup: ReturnType<OperationLog["backUp"]> | undefined;

  constructor(seed: number) {
    this.random = new Random(seed);
    this.#lifetimes = this.random.pick<readonly [number, ...number[]]>(LIFETIMES);
    this.by = seed % 10 === 1 ? TENANTS[0] : undefined;
    this.#hasRestores = seed % 10 === 2;
    if (seed % 10 === 3) this.log.rules = RULE.operationGaps - 1;
    this.log.apply(EVENT);
  }

  /** With the given probability, takes several steps while the reader does nothing. */
  maybeRun(probability: number): void {
    if (!this.random.chance(probability)) return;
    for (let left = this.random.between(1, 25); left > 0; left--) this.step();
  }

  step(): void {
    if (this.stepsLeft === 0) return;
    this.stepsLeft--;
    try {
      this.#act();
    } catch (error) {
      // The client would take an exception for a lost connection, and retry.
      this.end.abort(error);
    }
  }

  #act(): void {
    const { log, random } = this;
    const dice = random.between(0, 99);
    if (dice < 50) this.#putBatch();
    else if (dice < 70) log.pass(random.pick([10, 200, 1_000, 2_500, 40_000]), EVENT);
    else if (dice < 72) log.addSystemEvents(SYSTEM_EVENTS_MAX);
    // Deleting a Critical event also cuts off the feed before it, and is much faster.
    else if (dice < 80) for (const _ of [1, 2]) log.apply({ ...EVENT, retain: 1 });
    else if (dice < 83) log.addSystemEvents(random.between(1, 5));
    else if (dice < 87) log.reload();
    else if (log.rules < RULE.operationGaps) this.#maybeFinalize();
    else if (dice < 92) log.removeRecords(random.pick([1, 100]));
    else if (dice < 95) log.delete(random.pick([log.head, log.head + 1, ...this.#someIndexes()]));
    else if (this.#hasRestores) this.#backUpOrRestore();
  }

  /** Applies consecutive PUTs, as a batch does. Some reuse an ID, or repeat the previous item. */
  #putBatch(): void {
    const { log, random } = this;
    let put: Put | undefined;
    for (let left = random.chance(0.02) ? 700 : random.between(1, 6); left > 0; left--) {
      const fresh = random.chance(0.3) ? `reused-${random.between(1, 6)}` : `at-${log.head}`;
      const next: Put = {
        id: put !== undefined && random.chance(0.05) ? put.id : fresh,
        payload: random.pick(["null", `{"n":${log.head}}`, `[${log.head}000000000000000001]`]),
        ttlMs: random.pick(this.#lifetimes),
        by: this.by && random.pick(TENANTS),
        isLate: random.chance(0.08),
      };
      put = put !== undefined && random.chance(0.05) ? put : next;
      log.put(put);
    }
  }

  #someIndexes(): number[] {
    const indexes = [...this.log.commits.keys()];
    return [this.random.pick(indexes) ?? 0, indexes.at(-1) ?? 0];
  }

  #maybeFinalize(): void {
    if (!this.random.chance(0.2)) return;
    this.log.rules = RULE.operationGaps;
    this.log.apply(EVENT);
  }

  #backUpOrRestore(): void {
    if (this.#backup === undefined || this.random.chance(0.3)) this.#backup = this.log.backUp();
    else this.log.restore(this.#backup);
  }
}

/**
 * Serves the reader's requests. The history continues while responses are on their way, and while the reader
 * waits at the end of the feed.
 */
function serve(history: History): typeof fetch {
  const { log, random, by } = history;
  const limit = random.pick([1, 3, 20, 500]);

  function nextChunk(read: (limit: number) => string | undefined): string | undefined {
    for (;;) {
      const text = random.chance(0.02) ? undefined : read(random.pick([limit, 500]));
      if (text !== "") return text;
      if (history.stepsLeft === 0) return void history.end.abort(FINISHED);
      history.step();
    }
  }

  function stream(after: string): Response {
    const read = log.follow(after, by);
    if (read === undefined) return Response.json({ code: "events-compacted" }, { status: 410 });
    const pull = (body: ReadableStreamDefaultController<Uint8Array>): void => {
      const text = nextChunk(read);
      if (text === undefined) body.close();
      else body.enqueue(Buffer.from(text));
      history.maybeRun(0.05);
    };
    const headers = { "content-type": "text/event-stream" };
    return new Response(new ReadableStream({ pull }, { highWaterMark: 0 }), { headers });
  }

  return async (url) => {
    const { pathname, searchParams } = new URL(String(url));
    const after = searchParams.get("after") ?? "";
    const response = pathname === "/events" ? stream(after) : log.list(Number(after), limit, by);
    history.maybeRun(0.05);
    return response;
  };
}

interface Reading {
  readonly start: number;
  readonly operations: readonly CommittedOperation[];
  /** Each gap, narrowed to the part that the reader hadn't passed when it was reported. */
  readonly gaps: readonly OperationGap[];
}

/** Reads to the end of a history, like a consumer that stores its position and often restarts. */
async function readAll(history: History): Promise<Reading> {
  const { log, random } = history;
  for (let left = random.pick([0, 0, 10, 40]); left > 0; left--) history.step();
  const start = random.chance(0.5) ? 0 : ([...log.commits.keys()].at(-1) ?? 0);
  const operations: CommittedOperation[] = [];
  const gaps: OperationGap[] = [];
  const position = (): number => operations.at(-1)?.log_index ?? start;
  const onGap = (gap: OperationGap) => gaps.push({ ...gap, after: Math.max(gap.after, position()) });
  const client = createClient({ url: "http://localhost", fetch: serve(history) });
  const { signal } = history.end;
  try {
    for (;;) {
      for await (const operation of client.operations.committed({ after: position(), onGap, signal })) {
        const { log_index, expired } = operation;
        if (log_index <= position()) expect.fail(`${log_index} was yielded after ${position()}`);
        if (expired) expect(log.commits.get(log_index)).toHaveProperty("goneUnder");
        operations.push(operation);
        history.maybeRun(0.03);
        if (random.chance(0.02)) break;
      }
      history.maybeRun(1);
    }
  } catch (error) {
    if (error !== FINISHED) throw error;
  }
  return { start, operations, gaps };
}

function covers({ after, through, ttl_ms = Infinity }: OperationGap, { index, ttlMs }: Commit): boolean {
  return after < index && index <= through && ttlMs <= ttl_ms;
}

const seeds = Array.from({ length: Number(TO) - Number(FROM) + 1 }, (_, at) => Number(FROM) + at);

test.each(seeds)("a reader gets every operation, or is told what it missed, with seed %i", async (seed) => {
  const history = new History(seed);
  const { start, operations, gaps } = await readAll(history);
  const { commits, restores } = history.log;
  const due = [...commits.values()].filter(
    ({ index, owner }) => index > start && owner === history.by?.owner,
  );
  const whole = operations.filter(({ expired }) => !expired);
  const received = new Set(whole.map(({ log_index }) => log_index));
  expect(whole.map((one) => `${one.log_index} ${one.operation_id} ${one.payload_json}`)).toEqual(
    due
      .filter(({ index }) => received.has(index))
      .map(({ index, id, payload }) => `${index} ${id} ${payload}`),
  );

  const missed = due.filter(({ index }) => !received.has(index));
  expect(
    missed.filter(({ goneUnder }) => goneUnder === undefined),
    "skipped although stored",
  ).toEqual([]);
  const unreported = missed.filter((commit) => !gaps.some((gap) => covers(gap, commit)));
  expect(
    unreported.filter(({ goneUnder = 0 }) => goneUnder >= RULE.operationGaps),
    "missed in silence",
  ).toEqual([]);

  const isExcused = ({ reason }: OperationGap) =>
    reason === "restored" ? restores > 0 : history.by !== undefined;
  const needless = gaps.filter((gap) => !missed.some((commit) => covers(gap, commit)));
  expect(
    needless.filter((gap) => !isExcused(gap)),
    "false alarms",
  ).toEqual([]);
});

/** Tests which requests get memory for their bodies, in virtual time. */
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import {
  BodyMemory,
  createBudgets,
  GrowingBuffer,
  SMALL_BYTES_MAX,
} from "../../src/router/request/body-memory.ts";
import { WAIT_MS, WAITERS_MAX } from "../../src/router/request/memory-budget.ts";
import { ABANDONED_MS } from "../../src/router/request/memory-order.ts";
import { readWhenFinished } from "../../src/router/routes/task-waits.ts";

const MIB = 1_048_576;
const BUDGET_BYTES = 8 * MIB;
const LIMITS = { received: BUDGET_BYTES, large: 6 * MIB, small: 2 * MIB, light: 10_000, parked: 2 * MIB };
let budgets = createBudgets(LIMITS);

beforeEach(() => {
  vi.useFakeTimers();
  budgets = createBudgets(LIMITS);
});
afterEach(() => void vi.useRealTimers());

const pass = (ms: number) => vi.advanceTimersByTimeAsync(ms);

interface Options {
  readonly worker?: boolean;
  readonly chunked?: boolean;
}

/** A request whose body arrives when the test says so. */
class Upload {
  readonly share: BodyMemory;
  readonly buffer = new GrowingBuffer();
  outcome: "pending" | "received" | "too-large" | "too-busy" = "pending";
  reads = 0;
  readonly #writer: WritableStreamDefaultWriter<Uint8Array>;

  constructor(bytes: number, { worker = false, chunked = false }: Options = {}) {
    const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>();
    const reader = readable.getReader();
    const read = async () => {
      this.reads++;
      return (await reader.read()).value;
    };
    this.#writer = writable.getWriter();
    this.share = new BodyMemory(budgets, worker);
    const size = { announced: chunked ? undefined : bytes, max: Math.max(bytes, 5 * MIB) };
    void this.share.receive(read, size, this.buffer).then((body) => {
      this.outcome = typeof body === "string" ? body : "received";
      if (typeof body === "string") this.share.release();
    });
  }

  async send(bytes: number): Promise<this> {
    void this.#writer.write(new Uint8Array(bytes));
    await pass(0);
    return this;
  }

  async end(): Promise<this> {
    void this.#writer.close();
    await pass(0);
    return this;
  }
}

async function sent(bytes: number, options?: Options): Promise<Upload> {
  return (await new Upload(bytes, options).send(bytes)).end();
}

/** Fills the budget with two uploads that have fallen behind, but haven't stalled. */
async function slowUploads(options?: Options): Promise<readonly Upload[]> {
  const uploads = [new Upload(4 * MIB, options), new Upload(4 * MIB, options)];
  for (const upload of uploads) await upload.send(4 * MIB - 10);
  await pass(3_100);
  for (const upload of uploads) await upload.send(1);
  return uploads;
}

it("a body that doesn't fit waits without being read, and continues when a share is released", async () => {
  const [first, second] = [await sent(5 * MIB), await sent(5 * MIB)];
  await pass(WAIT_MS);
  expect([first.outcome, second.outcome, second.reads]).toEqual(["received", "pending", 0]);
  first.share.release();
  await pass(20);
  expect(second.outcome).toBe("received");
});

it("the wait is brief, and the first in line waits longest", async () => {
  await sent(5 * MIB);
  const [first, second] = [await sent(5 * MIB), await sent(5 * MIB)];
  await pass(WAIT_MS + 100);
  expect([first.outcome, second.outcome]).toEqual(["pending", "too-busy"]);
  await pass(WAIT_MS);
  expect([first.outcome, budgets.received.waiting.size]).toEqual(["too-busy", 0]);
});

it("smaller bodies can't keep overtaking a batch, but a worker's can", async () => {
  await sent(5 * MIB);
  await sent(5 * MIB);
  const [item, completion] = [await sent(MIB), await sent(MIB, { worker: true })];
  expect([item.outcome, completion.outcome]).toEqual(["pending", "received"]);
});

it("a waiting worker goes before older waiters", async () => {
  const [item] = [await sent(MIB), await sent(7 * MIB)];
  const [older, completion] = [await sent(MIB), await sent(MIB, { worker: true })];
  item.share.release();
  await pass(200);
  expect([older.outcome, completion.outcome]).toEqual(["pending", "received"]);
});

it("a small body without a length never waits", async () => {
  await sent(BUDGET_BYTES);
  expect((await sent(SMALL_BYTES_MAX, { chunked: true })).outcome).toBe("received");
  expect((await sent(SMALL_BYTES_MAX + 1, { chunked: true })).outcome).toBe("pending");
});

it("full batches without a length wait their turn", async () => {
  const [first, second] = [await sent(5 * MIB, { chunked: true }), await sent(5 * MIB, { chunked: true })];
  expect([first.outcome, second.outcome]).toEqual(["received", "pending"]);
  first.share.release();
  await pass(20);
  expect(second.outcome).toBe("received");
});

it("a body that outgrows its length counts as it arrives, and is rejected once it doesn't fit", async () => {
  await sent(5 * MIB);
  const upload = await new Upload(MIB).send(3 * MIB);
  expect([upload.outcome, (await sent(100_000)).outcome]).toEqual(["pending", "pending"]);
  expect((await upload.send(1)).outcome).toBe("too-busy");
});

it("a body without a length keeps only its actual size once it has arrived", async () => {
  await sent(100_000, { chunked: true });
  expect((await sent(BUDGET_BYTES - 100_000)).outcome).toBe("received");
  expect((await sent(100_000)).outcome).toBe("pending");
});

it("a slow upload loses its reservation, and can still finish", async () => {
  const slow = await new Upload(5 * MIB).send(10);
  const batch = await sent(5 * MIB);
  await pass(1_100);
  expect(batch.outcome).toBe("received");
  batch.share.release();
  await slow.send(5 * MIB - 10);
  expect((await slow.end()).outcome).toBe("received");
});

it.each([false, true])("a completion displaces a slow upload (which is a worker's: %s)", async (worker) => {
  const uploads = await slowUploads({ worker });
  const [item, completion] = [await sent(MIB), await sent(MIB, { worker: true })];
  expect([item.outcome, completion.outcome]).toEqual(["pending", "received"]);
  for (const upload of uploads) await (await upload.send(9)).end();
  expect(uploads.map(({ outcome }) => outcome).sort()).toEqual(["received", "too-busy"]);
});

it("other clients can't take the share that a slow completion still needs", async () => {
  const completion = await new Upload(4 * MIB, { worker: true }).send(10);
  await pass(1_500);
  const [batch, item] = [await sent(5 * MIB), await sent(MIB)];
  await (await completion.send(4 * MIB - 10)).end();
  expect([completion.outcome, batch.outcome, item.outcome]).toEqual(["received", "pending", "received"]);
});

it("workers' slow uploads of the same size don't displace each other", async () => {
  await slowUploads({ worker: true });
  expect((await sent(4 * MIB, { worker: true })).outcome).toBe("pending");
});

it("a batch that waits for a slow upload doesn't hold up smaller bodies", async () => {
  await new Upload(5 * MIB).send(4 * MIB);
  await pass(3_000);
  const [batch, item] = [await sent(5 * MIB), await sent(MIB)];
  expect([batch.outcome, item.outcome]).toEqual(["pending", "received"]);
});

it("the older of two slow uploads finishes if they don't both fit", async () => {
  const older = await new Upload(5 * MIB).send(MIB);
  await pass(1_500);
  const younger = await new Upload(5 * MIB).send(MIB);
  for (const upload of [older, younger]) await (await upload.send(4 * MIB)).end();
  expect([older.outcome, younger.outcome]).toEqual(["received", "too-busy"]);
});

it("a stalled upload loses its share and its buffer, but only if memory is short", async () => {
  const stalled = await new Upload(5 * MIB).send(5 * MIB);
  await pass(ABANDONED_MS + 1);
  await sent(MIB);
  expect(stalled.buffer.bytes.length).toBe(5 * MIB);
  expect([(await sent(5 * MIB)).outcome, stalled.buffer.bytes.length]).toEqual(["received", 0]);
  expect((await stalled.end()).outcome).toBe("too-busy");
});

it("the shares of connections that were reset after their headers don't add up", async () => {
  for (let nth = 0; nth < 100; nth++) {
    new Upload(MIB);
    await pass(ABANDONED_MS + 1);
  }
  expect(budgets.received.holding.size).toBeLessThanOrEqual(BUDGET_BYTES / MIB);
});

it("an upload earns time by making progress", async () => {
  await new Upload(5 * MIB).send(2.5 * MIB);
  const batch = await sent(5 * MIB);
  await pass(1_900);
  expect(batch.outcome).toBe("pending");
  await pass(200);
  expect(batch.outcome).toBe("received");
});

it("a submitter's upload never displaces a worker's", async () => {
  const older = await new Upload(5 * MIB).send(10);
  await pass(1_500);
  const completion = await new Upload(4 * MIB, { worker: true }).send(MIB);
  await older.send(4.5 * MIB);
  await (await completion.send(3 * MIB)).end();
  expect([older.outcome, completion.outcome]).toEqual(["too-busy", "received"]);
});

it("no upload is displaced if that would free too little", async () => {
  await sent(5 * MIB);
  const slow = await new Upload(2 * MIB).send(MIB);
  await pass(2_500);
  const completion = await sent(4 * MIB, { worker: true });
  await (await slow.send(MIB)).end();
  expect([slow.outcome, completion.outcome]).toEqual(["received", "pending"]);
});

it("a share that lapsed while the thread was blocked is taken back", async () => {
  await sent(5 * MIB);
  vi.setSystemTime(Date.now() + 2 * ABANDONED_MS);
  (await sent(5 * MIB)).share.release();
  await pass(1_000);
  expect((await sent(5 * MIB)).outcome).toBe("pending");
});

it("a dropped request's share expires even if the clock jumps back", async () => {
  await sent(5 * MIB);
  vi.clearAllTimers();
  vi.setSystemTime(Date.now() - 3_600_000);
  expect((await sent(5 * MIB)).outcome).toBe("received");
});

it("a released share leaves no timer", async () => {
  (await sent(5 * MIB)).share.release();
  expect(vi.getTimerCount()).toBe(0);
});

it("a request keeps its share for as long as it runs", async () => {
  await sent(5 * MIB);
  await pass(10 * ABANDONED_MS);
  expect((await sent(5 * MIB, { worker: true })).outcome).toBe("pending");
});

it("the runtime can drop a request that holds a share, or one that waits", async () => {
  await sent(5 * MIB);
  await sent(5 * MIB);
  vi.clearAllTimers();
  await pass(1_100);
  expect((await sent(MIB)).outcome).toBe("received");
  await pass(ABANDONED_MS);
  expect((await sent(5 * MIB)).outcome).toBe("received");
  expect([budgets.received.holding.size, budgets.received.waiting.size]).toEqual([2, 0]);
});

/** A request that has received its body, and asks for the memory to parse it. */
async function weighed(bytes: number, weight = bytes, isWorker = false) {
  const request = { memory: new BodyMemory(budgets, isWorker), outcome: "pending" };
  void request.memory.weigh(bytes, weight).then((fits) => {
    request.outcome = fits ? "parsed" : "too-busy";
  });
  await pass(0);
  return request;
}

const outcomes = (...requests: readonly { readonly outcome: string }[]) =>
  requests.map(({ outcome }) => outcome);

it("the heaviest bodies are parsed one at a time, and leave space for a completion", async () => {
  const [first, second] = [await weighed(MIB, 20 * MIB), await weighed(MIB, 20 * MIB)];
  expect(outcomes(first, second, await weighed(600_000, 600_000, true))).toEqual([
    "parsed",
    "pending",
    "parsed",
  ]);
  first.memory.release();
  await pass(20);
  expect(second.outcome).toBe("parsed");
});

it("a small body whose handler loads much more runs alone too", async () => {
  const [first, second] = [await weighed(100), await weighed(100_000)];
  expect([await first.memory.weighAsHeaviest(), await first.memory.weighAsHeaviest()]).toEqual([true, true]);
  const waiting = second.memory.weighAsHeaviest();
  await pass(3 * WAIT_MS);
  expect(await waiting).toBe(false);
});

it("small bodies wait for each other, but never for a batch", async () => {
  await weighed(5 * MIB);
  await weighed(5 * MIB);
  const small = [
    await weighed(60_000, 900_000),
    await weighed(60_000, 900_000),
    await weighed(60_000, 900_000),
  ];
  expect(outcomes(...small)).toEqual(["parsed", "parsed", "pending"]);
});

it("light bodies wait only for each other", async () => {
  for (let nth = 0; nth < 3; nth++) await weighed(60_000, MIB);
  const light = [await weighed(3_000), await weighed(3_000), await weighed(3_000)];
  expect(outcomes(...light)).toEqual(["parsed", "parsed", "pending"]);
});

it("a request doesn't wait behind too many others, but a worker still can", async () => {
  for (let nth = 0; nth < 2 + WAITERS_MAX; nth++) await weighed(60_000, MIB);
  expect(outcomes(await weighed(60_000), await weighed(60_000, 60_000, true))).toEqual([
    "too-busy",
    "pending",
  ]);
});

it("a heavy body counts for as long as its request runs, and a light one needs no timer", async () => {
  await weighed(100);
  expect(vi.getTimerCount()).toBe(0);
  await weighed(5 * MIB);
  await pass(10 * ABANDONED_MS);
  expect((await weighed(5 * MIB)).outcome).toBe("pending");
});

it("waits share the parked budget until they end, but never shorten a worker's pull", async () => {
  const waits = Array.from({ length: 300 }, () => new BodyMemory(budgets, false));
  expect(waits.filter((wait) => wait.parkWait())).toHaveLength(157);
  await pass(10 * ABANDONED_MS);
  expect(new BodyMemory(budgets, false).parkWait()).toBe(false);
  const pull = new BodyMemory(budgets, true);
  await pull.weigh(100, 100);
  expect(pull.sleepMs(25_000)).toBe(25_000);
  waits[0]?.release();
  expect(new BodyMemory(budgets, false).parkWait()).toBe(true);
});

function fillWithWaits(): void {
  while (new BodyMemory(budgets, false).parkWait());
}

it("waits leave space to park other bodies", async () => {
  fillWithWaits();
  expect((await weighed(500_000)).memory.park()).toBe(true);
});

it("a wait for which there is no memory pauses only if nothing is ready, and then reads again", async () => {
  fillWithWaits();
  const ended: string[] = [];
  let reads = 0;
  const cluster = { extend() {}, read: async () => ({ ok: true, value: { result: reads++ } }) };
  for (const state of ["open", "ready"]) {
    const context = { cluster, configuration: {}, memory: new BodyMemory(budgets, false) } as never;
    const options = { consistency: "linearizable", wait_ms: 25_000 } as const;
    void readWhenFinished(context, { type: "task", task_id: "id" }, options, () => state === "open").then(
      () => ended.push(state),
    );
  }
  await pass(4_999);
  expect([ended, reads]).toEqual([["ready"], 2]);
  await pass(1);
  expect([ended, reads]).toEqual([["ready", "open"], 3]);
});

it("a parked body is out of the way, and counts toward a budget of its own", async () => {
  const [first, second, light] = [await weighed(1.5 * MIB), await weighed(MIB), await weighed(100)];
  expect(first.memory.park()).toBe(true);
  await pass(10 * ABANDONED_MS);
  expect([second.memory.park(), light.memory.park()]).toEqual([false, true]);
  expect(outcomes(await weighed(4 * MIB), await weighed(1.5 * MIB))).toEqual(["parsed", "pending"]);
  expect(second.memory.sleepMs(25_000)).toBe(1_000);
  first.memory.release();
  expect(second.memory.sleepMs(25_000)).toBe(25_000);
});

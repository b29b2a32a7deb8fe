/** Tests who receives a share of the budget for large bodies, in virtual time. */
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import {
  ABANDONED_MS,
  BodyShare,
  createBudget,
  FREE_BYTES_MAX,
  WAIT_MS,
} from "../../src/router/request/body-budget.ts";

const MIB = 1_048_576;
const BUDGET_BYTES = 8 * MIB;
let budget = createBudget(BUDGET_BYTES);

beforeEach(() => {
  vi.useFakeTimers();
  budget = createBudget(BUDGET_BYTES);
});
afterEach(() => void vi.useRealTimers());

const pass = (ms: number) => vi.advanceTimersByTimeAsync(ms);

interface Options {
  readonly worker?: boolean;
  readonly chunked?: boolean;
}

/** A request whose body arrives when the test says so. */
class Upload {
  readonly share: BodyShare;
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
    this.share = new BodyShare(budget, worker);
    const size = chunked ? { expected: MIB, max: 5 * MIB } : { expected: bytes, max: bytes };
    void this.share.receive(read, { ...size, isKnown: !chunked }).then((body) => {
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
  expect([first.outcome, budget.waiting.size]).toEqual(["too-busy", 0]);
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
  expect((await sent(FREE_BYTES_MAX, { chunked: true })).outcome).toBe("received");
  expect((await sent(FREE_BYTES_MAX + 1, { chunked: true })).outcome).toBe("pending");
});

it("a body without a length counts as it arrives, and is rejected immediately once it doesn't fit", async () => {
  await sent(5 * MIB);
  const upload = await new Upload(0, { chunked: true }).send(MIB);
  await upload.send(2 * MIB);
  expect(upload.outcome).toBe("pending");
  await upload.send(1);
  expect(upload.outcome).toBe("too-busy");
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

it("a stalled upload loses its share only if another request needs it", async () => {
  const [larger, smaller] = [await new Upload(5 * MIB).send(5 * MIB), await new Upload(MIB).send(MIB)];
  await pass(ABANDONED_MS + 1);
  expect((await sent(5 * MIB)).outcome).toBe("received");
  expect([(await larger.end()).outcome, (await smaller.end()).outcome]).toEqual(["too-busy", "received"]);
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
  expect([budget.holding.size, budget.waiting.size]).toEqual([2, 0]);
});

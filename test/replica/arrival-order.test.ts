/** Tests that a replica processes another host's requests in the order in which they were sent. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { ArrivalOrder, ORDER_HEADER, Sequencer } from "../../src/replica/peers/arrival-order.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const GAP_TIMEOUT_MS = 100;

/** A fake sender that numbers its requests, so that a test can deliver them in any order. */
class Sender {
  readonly #numbering = new Sequencer();
  readonly #orders: string[] = [];
  readonly #responses: (() => void)[] = [];

  send(): void {
    const answered = new Promise<void>((resolve) => void this.#responses.push(resolve));
    void this.#numbering.number((order) => {
      this.#orders.push(order);
      return answered;
    });
  }

  /** Makes the sender stop waiting for responses to these requests. */
  async giveUp(...requests: readonly number[]): Promise<void> {
    for (const request of requests) this.#responses[request]?.();
    await vi.advanceTimersByTimeAsync(0);
  }

  headersOf(request: number): Headers {
    return new Headers({ [ORDER_HEADER]: this.#orders[request] ?? "" });
  }
}

function receiver(sender: Sender) {
  const order = new ArrivalOrder(GAP_TIMEOUT_MS);
  const taken: number[] = [];
  const arrive = async (...requests: readonly number[]): Promise<void> => {
    for (const request of requests)
      void order.take(sender.headersOf(request)).then(() => void taken.push(request));
    await vi.advanceTimersByTimeAsync(0);
  };
  return { taken, arrive };
}

test("a request that arrives out of order waits for the earlier requests", async () => {
  const sender = new Sender();
  for (let count = 0; count < 4; count++) sender.send();
  const { taken, arrive } = receiver(sender);
  await arrive(2, 3, 1);
  expect(taken).toEqual([]);
  await arrive(0);
  expect(taken).toEqual([0, 1, 2, 3]);
});

test("the receiver stops waiting for a missing request once it learns that the sender gave up on it", async () => {
  const sender = new Sender();
  for (let count = 0; count < 3; count++) sender.send();
  const { taken, arrive } = receiver(sender);
  await arrive(1, 2);
  await sender.giveUp(0);
  sender.send();
  await arrive(3);
  expect(taken).toEqual([1, 2, 3]);
});

test("the receiver times out only once for several lost requests, then processes the rest in order", async () => {
  const sender = new Sender();
  for (let count = 0; count < 12; count++) sender.send();
  const { taken, arrive } = receiver(sender);
  await arrive(9, 5, 7, 2);
  await vi.advanceTimersByTimeAsync(GAP_TIMEOUT_MS - 1);
  expect(taken).toEqual([]);
  await vi.advanceTimersByTimeAsync(1);
  expect(taken).toEqual([2, 5, 7, 9]);
  await arrive(10, 3);
  expect(taken).toEqual([2, 5, 7, 9, 10, 3]);
});

test("new arrivals do not extend the wait for a lost request", async () => {
  const sender = new Sender();
  for (let count = 0; count < 30; count++) sender.send();
  const { taken, arrive } = receiver(sender);
  for (let request = 0; request < 20; request += 2) {
    await arrive(request);
    await vi.advanceTimersByTimeAsync(GAP_TIMEOUT_MS / 5);
  }
  expect(taken).toEqual([0, 2, 4, 6, 8, 10, 12, 14, 16, 18].slice(0, taken.length));
  expect(taken.length).toBeGreaterThan(5);
});

test("a restarted replica does not wait for requests that completed before the restart", async () => {
  const sender = new Sender();
  for (let count = 0; count < 3; count++) sender.send();
  await sender.giveUp(0, 1, 2);
  sender.send();
  const { taken, arrive } = receiver(sender);
  await arrive(3);
  expect(taken).toEqual([3]);
});

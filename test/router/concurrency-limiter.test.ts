/**
 * Tests the limiter that keeps long computations from delaying other requests, and that reclaims the slots of
 * interrupted requests.
 */
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { afterYield, type Steps } from "../../src/proofs/built-in/index.ts";
import { ConcurrencyLimiter } from "../../src/router/util/concurrency-limiter.ts";
import { timed } from "./fake-group.ts";

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date"] });
});
afterEach(() => {
  vi.useRealTimers();
});

interface Watch {
  readonly started: string[];
  readonly finished: string[];
  underWay: number;
  most: number;
}

function watch(): Watch {
  return { started: [], finished: [], underWay: 0, most: 0 };
}

function* work(seen: Watch, name: string, steps: number): Steps<string> {
  seen.started.push(name);
  seen.underWay++;
  seen.most = Math.max(seen.most, seen.underWay);
  for (let i = 0; i < steps; i++) yield;
  seen.underWay--;
  seen.finished.push(name);
  return name;
}

const soon = (ms = 5_000): number => Date.now() + ms;

describe("the concurrency limiter", () => {
  it("finishes every computation without exceeding the concurrency limit", async () => {
    const limiter = new ConcurrencyLimiter(2);
    const seen = watch();
    const names = Array.from({ length: 12 }, (_, at) => `work ${at}`);
    const { result } = await timed(
      Promise.all(names.map((name) => limiter.run(work(seen, name, 20), soon(30_000)))),
    );
    expect(result).toEqual(names.map((value) => ({ type: "result", value })));
    expect(seen.most).toBe(2);
  });

  it("lets other events run after every step", async () => {
    const limiter = new ConcurrencyLimiter(1);
    const turns: string[] = [];
    function* steps(): Steps<void> {
      for (let i = 0; i < 3; i++) {
        turns.push("step");
        setTimeout(() => turns.push("other"), 0);
        yield;
      }
    }
    await timed(limiter.run(steps(), soon()));
    expect(turns).toEqual(["step", "other", "step", "other", "step", "other"]);
  });

  it("never runs two indivisible computations in one turn of the event loop", async () => {
    const limiter = new ConcurrencyLimiter(2);
    const turns: number[] = [];
    let turn = 0;
    const tick = (): void => {
      turn++;
      setTimeout(tick, 1);
    };
    tick();
    const runs = Array.from({ length: 20 }, () =>
      limiter.run(
        afterYield(() => turns.push(turn)),
        soon(20_000),
      ),
    );
    await timed(Promise.all(runs));
    for (const each of new Set(turns)) expect(turns.filter((other) => other === each).length).toBeLessThan(3);
  });

  it("rejects a computation that is still queued at its deadline", async () => {
    const limiter = new ConcurrencyLimiter(1);
    const seen = watch();
    const first = limiter.run(work(seen, "long", 3_000), soon(60_000));
    const { result, ms } = await timed(limiter.run(work(seen, "late", 1), soon(500)));
    expect(result).toEqual({ type: "too-busy" });
    expect(ms).toBeLessThanOrEqual(500);
    expect(seen.started).toEqual(["long"]);
    await timed(first);
  });

  it("stops a running computation at its deadline", async () => {
    const limiter = new ConcurrencyLimiter(1);
    const seen = watch();
    const { result } = await timed(limiter.run(work(seen, "long", 3_000), soon(100)));
    expect(result).toEqual({ type: "too-busy" });
    expect(seen.finished).toEqual([]);
    expect((await timed(limiter.run(work(seen, "next", 1), soon()))).result).toMatchObject({ value: "next" });
  });

  it("frees the slot of an interrupted request", async () => {
    const limiter = new ConcurrencyLimiter(1);
    const seen = watch();
    // Simulate an interrupted request by dropping its timer, so that it never resumes after yielding.
    const stopped = vi.spyOn(globalThis, "setTimeout").mockReturnValueOnce(0 as never);
    void limiter.run(work(seen, "gone", 5), soon(60_000));
    await new Promise((resolve) => setImmediate(resolve));
    stopped.mockRestore();
    const { result, ms } = await timed(limiter.run(work(seen, "next", 1), soon()));
    expect(result).toEqual({ type: "result", value: "next" });
    expect(ms).toBeGreaterThanOrEqual(1_900);
    expect(seen.finished).toEqual(["next"]);
  });

  it("doesn't block the queue on a waiter that was woken but then interrupted", async () => {
    const limiter = new ConcurrencyLimiter(1);
    const seen = watch();
    void limiter.run(work(seen, "first", 1), soon());
    // Give the waiter a promise that never settles, so that it hangs just after being woken.
    const hanging = { promise: new Promise(() => {}), resolve() {}, reject() {} };
    const stopped = vi.spyOn(Promise, "withResolvers").mockReturnValueOnce(hanging);
    void limiter.run(work(seen, "gone", 1), soon());
    stopped.mockRestore();
    await vi.advanceTimersByTimeAsync(5);
    void limiter.run(work(seen, "lone", 1), soon());
    await vi.advanceTimersByTimeAsync(5);
    expect(seen.finished).toEqual(["first", "lone"]);
  });

  it("passes a freed slot to the next waiter immediately, in FIFO order", async () => {
    const limiter = new ConcurrencyLimiter(1);
    const seen = watch();
    const all = Promise.all([..."abcd"].map((name) => limiter.run(work(seen, name, 1), soon())));
    await vi.advanceTimersByTimeAsync(10);
    expect(seen.finished).toEqual([..."abcd"]);
    await all;
  });

  it("doesn't let a new request overtake queued ones", async () => {
    const limiter = new ConcurrencyLimiter(1);
    const seen = watch();
    const run = (name: string) => void limiter.run(work(seen, name, 1), soon());
    // Start d after b has been woken, but before b takes the free slot.
    const woken = vi.spyOn(globalThis, "clearTimeout").mockImplementationOnce(() => run("d"));
    for (const name of "abc") run(name);
    await vi.advanceTimersByTimeAsync(10);
    woken.mockRestore();
    expect(seen.finished).toEqual([..."abcd"]);
  });

  it("lets waiters whose result is already known finish without a slot, and keeps the rest in order", async () => {
    const limiter = new ConcurrencyLimiter(1);
    const seen = watch();
    const isDecided = () => seen.finished.includes("a");
    for (const name of "abcd") void limiter.run(work(seen, name, 3), soon());
    for (const name of "xyz") void limiter.run(work(seen, name, 0), soon(), isDecided);
    await vi.advanceTimersByTimeAsync(30);
    expect(seen.finished).toEqual([..."axyzbcd"]);
  });

  it("frees the slot of a computation that throws", async () => {
    const limiter = new ConcurrencyLimiter(1);
    const broken = afterYield(() => {
      throw new Error("on purpose");
    });
    const failed = limiter.run(broken, soon()).catch((error: Error) => error.message);
    expect((await timed(failed)).result).toBe("on purpose");
    expect((await timed(limiter.run(work(watch(), "next", 1), soon()))).result).toMatchObject({
      value: "next",
    });
  });
});

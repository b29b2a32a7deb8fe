/** Tests how tokens share a replica's limited slots for streams and long polls. */
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { CLIENT_SLOTS_MAX, ClientSlots } from "../../src/replica/events/client-slots.ts";

/** Fake clients with various tokens. Each acquires a slot, and releases it when it is evicted. */
class Clients {
  readonly places = new ClientSlots();
  readonly held = new Map<string, number>();
  /** The names of the evicted clients. */
  readonly ended: string[] = [];
  #taken = 0;

  /** Tries to acquire a slot for `owner`, and returns whether it succeeded. */
  take(owner: string | undefined): boolean {
    const name = `${owner} ${++this.#taken}`;
    const leave = this.places.take(owner, () => {
      leave?.();
      this.ended.push(name);
      this.#count(owner, -1);
    });
    if (leave !== undefined) this.#count(owner, 1);
    return leave !== undefined;
  }

  #count(owner = "", change: number): void {
    this.held.set(owner, (this.held.get(owner) ?? 0) + change);
  }
}

describe("when one token holds every slot for streams and long polls", () => {
  test("other tokens get slots by evicting that token's oldest clients", () => {
    const clients = new Clients();
    for (let count = 0; count < CLIENT_SLOTS_MAX; count++) expect(clients.take("greedy")).toBe(true);
    expect(clients.take("greedy")).toBe(false);
    expect([clients.take("ann"), clients.take("ben"), clients.take("ann")]).toEqual([true, true, true]);
    expect(clients.ended).toEqual(["greedy 1", "greedy 2", "greedy 3"]);
    expect(clients.take("greedy")).toBe(false);
    expect([...clients.held]).toEqual([
      ["greedy", CLIENT_SLOTS_MAX - 3],
      ["ann", 2],
      ["ben", 1],
    ]);
  });

  test("a second token can take at most half of the slots", () => {
    const clients = new Clients();
    for (let count = 0; count < CLIENT_SLOTS_MAX; count++) clients.take("greedy");
    for (let count = 0; count < 2 * CLIENT_SLOTS_MAX; count++) {
      clients.take("ann");
      clients.take("greedy");
    }
    expect([...clients.held]).toEqual([
      ["greedy", CLIENT_SLOTS_MAX / 2],
      ["ann", CLIENT_SLOTS_MAX / 2],
    ]);
    expect(clients.ended).toHaveLength(CLIENT_SLOTS_MAX / 2);
  });

  test("an evicted long poll returns as if it had timed out", async () => {
    const places = new ClientSlots();
    const waits = Array.from({ length: CLIENT_SLOTS_MAX }, () =>
      places.wait("greedy", 1_000, () => () => {}),
    );
    expect(await places.wait("greedy", 1_000, () => () => {})).toBe("no-slot");
    const leave = places.take("ann", () => {});
    expect(await Promise.race(waits)).toBe("timeout");
    expect(leave).toBeDefined();
  });
});

test("without tokens, all clients share the slots and no client is evicted", () => {
  const clients = new Clients();
  for (let count = 0; count < CLIENT_SLOTS_MAX; count++) expect(clients.take(undefined)).toBe(true);
  expect(clients.take(undefined)).toBe(false);
  expect(clients.ended).toEqual([]);
});

test("long polls share a small number of timers without timing out early", async () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date"] });
  onTestFinished(() => void vi.useRealTimers());
  const slots = new ClientSlots();
  const began = Date.now();
  const late: number[] = [];
  for (let ms = CLIENT_SLOTS_MAX - 1; ms > 0; ms--)
    void slots.wait(undefined, ms, () => () => void late.push(Date.now() - began - ms));
  let wakeLast = (): void => {};
  const last = slots.wait(undefined, 25_000, (wake) => {
    wakeLast = wake;
    return () => {};
  });
  // Each new wait has the earliest deadline so far, but deadlines within 50 ms share a timer.
  expect(vi.getTimerCount()).toBe(20);
  await vi.advanceTimersByTimeAsync(2_000);
  expect([late.length, Math.min(...late), Math.max(...late)]).toEqual([CLIENT_SLOTS_MAX - 1, 0, 49]);
  wakeLast();
  expect(await last).toBe("woken");
  await vi.advanceTimersByTimeAsync(1_000);
  expect(vi.getTimerCount()).toBe(0);
});

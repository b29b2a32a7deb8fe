/**
 * Limits the number of open event streams and long polls on a replica, and shares the slots fairly between
 * tokens. When all slots are in use, we find the token that holds the most slots, and may evict its oldest
 * client to admit a new one.
 */
import type { Declined } from "../../protocol/rpc.ts";
import { Timeouts } from "../consensus/timeouts.ts";

export const CLIENT_SLOTS_MAX = 1_000;

export const noFreeSlot: Declined = {
  type: "unavailable",
  code: "overloaded",
  detail: `this replica has reached its limit of ${CLIENT_SLOTS_MAX} open streams and long polls; use another replica, or try again later`,
  retry_after_ms: 5000,
};

/**
 * The result of a wait. `timeout` includes being evicted by another client, and `no-slot` means that the wait
 * never started.
 */
export type WaitResult = "woken" | "timeout" | "no-slot";

export class ClientSlots {
  /** The eviction callbacks of the current slot holders, grouped by token name, oldest first. */
  readonly #taken = new Map<string, Set<() => void>>();
  readonly #timeouts = new Timeouts();
  #count = 0;

  /**
   * Acquires a slot. Returns a function that releases it, or undefined if none is available.
   *
   * @param end Called to evict the holder. It must release the slot.
   */
  take(owner = "", end: () => void): (() => void) | undefined {
    if (this.#count >= CLIENT_SLOTS_MAX && !this.#evictFor(owner)) return undefined;
    const own = this.#taken.get(owner) ?? new Set();
    this.#taken.set(owner, own);
    own.add(end);
    this.#count++;
    return () => {
      if (own.delete(end)) this.#count--;
      if (own.size === 0 && this.#taken.get(owner) === own) this.#taken.delete(owner);
    };
  }

  /** Holds a slot until the wait times out, or until the `wake` callback passed to `listen` is called. */
  async wait(
    owner: string | undefined,
    waitMs: number,
    listen: (wake: () => void) => () => void,
  ): Promise<WaitResult> {
    const { promise, resolve } = Promise.withResolvers<WaitResult>();
    const release = this.take(owner, () => {
      release?.();
      resolve("timeout");
    });
    if (release === undefined) return "no-slot";
    const cancel = this.#timeouts.add(waitMs, () => resolve("timeout"));
    const unlisten = listen(() => resolve("woken"));
    const end = await promise;
    cancel();
    unlisten();
    release();
    return end;
  }

  /**
   * Frees a slot for `owner` by evicting the oldest client of the token that holds the most slots. Does
   * nothing if that token would end up with fewer slots than `owner`.
   */
  #evictFor(owner: string): boolean {
    let most: ReadonlySet<() => void> = new Set();
    for (const taken of this.#taken.values()) if (taken.size > most.size) most = taken;
    if (most.size < (this.#taken.get(owner)?.size ?? 0) + 2) return false;
    for (const end of most) {
      end();
      return this.#count < CLIENT_SLOTS_MAX;
    }
    return false;
  }
}

/**
 * Limits how many event streams and waiting reads a replica holds, and shares the slots between tokens: when all are taken, a
 * client whose token has fewer than another's gets the other's oldest slot.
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

/** How a wait has ended. `timeout`: also if another client got the slot. `no-slot`: it did not begin. */
export type WaitEnd = "woken" | "timeout" | "no-slot";

export class ClientSlots {
  /** Functions that end the holders, by the name of their token; the oldest first. */
  readonly #taken = new Map<string, Set<() => void>>();
  readonly #timeouts = new Timeouts();
  #count = 0;

  /**
   * Returns a function that releases the slot; undefined if there is no free one.
   *
   * @param end ends the holder and releases the slot
   */
  take(owner = "", end: () => void): (() => void) | undefined {
    if (this.#count >= CLIENT_SLOTS_MAX && !this.#makeRoom(owner)) return undefined;
    const own = this.#taken.get(owner) ?? new Set();
    this.#taken.set(owner, own);
    own.add(end);
    this.#count++;
    return () => {
      if (own.delete(end)) this.#count--;
      if (own.size === 0 && this.#taken.get(owner) === own) this.#taken.delete(owner);
    };
  }

  /** Waits in a slot until `wake` is called, which `listen` registers. */
  async wait(
    owner: string | undefined,
    wait_ms: number,
    listen: (wake: () => void) => () => void,
  ): Promise<WaitEnd> {
    const { promise, resolve } = Promise.withResolvers<WaitEnd>();
    const release = this.take(owner, () => {
      release?.();
      resolve("timeout");
    });
    if (release === undefined) return "no-slot";
    const cancel = this.#timeouts.add(wait_ms, () => resolve("timeout"));
    const unlisten = listen(() => resolve("woken"));
    const end = await promise;
    cancel();
    unlisten();
    release();
    return end;
  }

  /** Ends the oldest holder of the token with the most slots, if that token still has no fewer than this one afterwards. */
  #makeRoom(owner: string): boolean {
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

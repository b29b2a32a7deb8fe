/**
 * Limits how much a replica returns to readers in one turn of the event loop. Concurrent reads all resume when
 * the leader is confirmed, or when an event arrives, and their responses would otherwise all be in memory at once.
 */
import type { EventLoop } from "../protocol/event-loop.ts";

const TURN_CHARACTERS_MAX = 1_000_000;
/** What a value counts as apart from its text. */
const VALUE_CHARACTERS = 16;

function charactersOf(value: unknown): number {
  if (typeof value === "string") return VALUE_CHARACTERS + value.length;
  let characters = VALUE_CHARACTERS;
  if (typeof value === "object" && value !== null)
    for (const part of Array.isArray(value) ? value : Object.values(value)) characters += charactersOf(part);
  return characters;
}

export class ReadPace {
  readonly #eventLoop: EventLoop;
  #characters = 0;

  constructor(eventLoop: EventLoop) {
    this.#eventLoop = eventLoop;
  }

  /** Whether the next read must wait for another turn. */
  get mustYield(): boolean {
    return this.#characters >= TURN_CHARACTERS_MAX;
  }

  /** Waits for the next turn, which earlier readers may use up again. */
  yield(): Promise<void> {
    return this.#eventLoop.yield();
  }

  /** Counts the result of a read, and returns it. */
  counted<Result>(result: Result): Result {
    this.#characters += charactersOf(result);
    if (this.mustYield)
      void this.yield().then(() => {
        this.#characters = 0;
      });
    return result;
  }
}

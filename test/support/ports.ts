/**
 * Free ports that stay free until they are used: they are below those that the system gives to connections and servers (Linux: from
 * 32768), and test files that run at the same time look for theirs in different places.
 */
import { portState } from "../../cli/system/ports.ts";

const FIRST = 20_000;
const PLACES = 4;
const PLACE_LENGTH = 3_000;
/** Vitest numbers its processes from 1. All other programs have the last place. */
const place = (Number(process.env.VITEST_POOL_ID ?? PLACES) - 1) % PLACES;
let next = Math.floor(Math.random() * PLACE_LENGTH);

/** @param offsets the ports after it that must be free, too; the highest last */
export async function freePort(...offsets: readonly number[]): Promise<number> {
  const all = [0, ...offsets];
  const length = (all.at(-1) ?? 0) + 1;
  for (;;) {
    if (next + length > PLACE_LENGTH) next = 0;
    const port = FIRST + place * PLACE_LENGTH + next;
    next += length;
    const states = await Promise.all(all.map((offset) => portState(port + offset)));
    if (states.every((state) => state === "free")) return port;
  }
}

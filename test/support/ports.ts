/**
 * Allocates ports that stay free until a test binds them.
 *
 * The ports are below the kernel's ephemeral range (32768 and up on Linux). To keep test processes from
 * colliding, each process owns the same 100-port block within every thousand ports. A process that owns a
 * host's public port therefore also owns its peer port, which is 1,000 higher.
 */
import { portState } from "../../cli/system/ports.ts";

const FIRST = 20_000;
const END = 32_000;
const BLOCK_LENGTH = 100;
const BLOCKS = 1_000 / BLOCK_LENGTH;

/** Vitest numbers its workers from 1, and block 0 is for programs outside Vitest. */
export const MAX_TEST_WORKERS = BLOCKS - 1;

/** Concurrent test runs on one machine can avoid collisions by setting `FIRST_PORT_BLOCK`. */
const { VITEST_POOL_ID = "0", FIRST_PORT_BLOCK = "0" } = process.env;
const block = (Number(FIRST_PORT_BLOCK) + Number(VITEST_POOL_ID)) % BLOCKS;

const isOurs = (port: number): boolean => port < END && Math.floor(port / BLOCK_LENGTH) % BLOCKS === block;

/**
 * The ports that we've already returned. Their callers may not have bound them yet, so we reuse them only
 * after all others.
 */
const handedOut = new Set<number>();
let next = FIRST + Math.floor(Math.random() * (END - FIRST));

/**
 * Returns a free port from this process's blocks.
 *
 * @param offsets The offsets of additional ports that must also be free.
 */
export async function freePort(...offsets: readonly number[]): Promise<number> {
  for (let round = 0; round < 2; round++) {
    for (let tried = FIRST; tried < END; tried++) {
      const port = next;
      next = port + 1 < END ? port + 1 : FIRST;
      const ports = [port, ...offsets.map((offset) => port + offset)];
      if (!ports.every((one) => isOurs(one) && !handedOut.has(one))) continue;
      for (const one of ports) handedOut.add(one);
      const states = await Promise.all(ports.map((one) => portState(one)));
      if (states.every((state) => state === "free")) return port;
    }
    handedOut.clear();
  }
  throw new Error(`Block ${block} has no free port with the offsets [${offsets}].`);
}

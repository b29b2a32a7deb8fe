/**
 * The simulation's state machine: a set of registers that support write, compare-and-set and read. Clients
 * retry when they get no response, so commands are deduplicated by operation ID.
 */
import type { Entry } from "../../../src/raft/index.ts";

export interface Command {
  /** A unique ID. It doubles as the value to write, so that every write is distinguishable. */
  readonly operation: number;
  readonly key: number;
  /** The expected value of a compare-and-set; absent for a write. */
  readonly expected?: number;
}

export type SimEntry = Entry<Command>;

/** The size of every command. A fixed size lets byte limits be expressed as a number of commands. */
export const COMMAND_BYTES = 10;

export class Machine {
  applied = 0;
  /** A digest of all applied entries. Equal digests mean equal states. */
  digest = 0;
  readonly #values: Map<number, number>;
  readonly #done: Map<number, boolean>;

  constructor(from?: Machine) {
    this.#values = new Map(from === undefined ? undefined : from.#values);
    this.#done = new Map(from === undefined ? undefined : from.#done);
    if (from === undefined) return;
    this.applied = from.applied;
    this.digest = from.digest;
  }

  apply(entry: SimEntry): void {
    this.applied = entry.index;
    this.digest = digestAfter(this.digest, entry);
    if (entry.type !== "command") return;
    const { operation, key, expected } = entry.command;
    if (this.#done.has(operation)) return;
    const effective = expected === undefined || this.read(key) === expected;
    this.#done.set(operation, effective);
    if (effective) this.#values.set(key, operation);
  }

  /** Returns a register's value, which is 0 before the first write. */
  read(key: number): number {
    return this.#values.get(key) ?? 0;
  }

  /** Whether an operation took effect; `undefined` if it was not applied. */
  outcomeOf(operation: number): boolean | undefined {
    return this.#done.get(operation);
  }
}

export function digestAfter(digest: number, entry: SimEntry): number {
  const what = entry.type === "command" ? entry.command.operation : entry.type.length;
  const bits = Math.imul(digest ^ Math.imul(entry.term, 0x9e3779b1) ^ what, 0x85ebca6b);
  return bits ^ (bits >>> 13);
}

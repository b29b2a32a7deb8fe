// All built-in circuits, by name.

import type { Circuit } from "./circuit.ts";
import { credential } from "./credential/circuit.ts";
import { merkle } from "./merkle/circuit.ts";
import { noop } from "./noop/circuit.ts";
import { preimage } from "./preimage/circuit.ts";
import { range } from "./range/circuit.ts";
import { semaphore } from "./semaphore/circuit.ts";

export type {
  CanonicalInput,
  Circuit,
  WitnessInput,
} from "./circuit.ts";
export { newBlinding } from "./field.ts";
export { atOnce, type IsDecided, inItsOwnTurn, type Steps } from "./steps.ts";

function byName(list: readonly Circuit[]): ReadonlyMap<string, Circuit> {
  return new Map(list.map((circuit) => [circuit.name, circuit]));
}

export const circuits = byName([merkle, semaphore, credential, range, preimage]);

const withNoop = byName([...circuits.values(), noop]);

/** Includes the circuit `noop`, which proves nothing, only for benchmarks (`BENCH`). */
export function circuitsOf({ bench }: { readonly bench: boolean }): ReadonlyMap<string, Circuit> {
  return bench ? withNoop : circuits;
}

/** No circuit can be registered under the name of a built-in one, or under one that is a route below `/api/v1/tasks`. */
export function isReservedName(name: string): boolean {
  return circuitsOf({ bench: true }).has(name) || name === "batch" || name === "bulk";
}

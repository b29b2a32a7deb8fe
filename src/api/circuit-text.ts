/**
 * Describes and orders circuits for the CLI and the dashboard. It doesn't import the curves or the built-in
 * circuits, which would be too large for the dashboard's bundle.
 */
import { factsOf } from "../proofs/systems/catalog.ts";
import type { CircuitView } from "./circuits.ts";

export const BUILT_IN_NAMES: readonly string[] = [
  "merkle",
  "semaphore",
  "credential",
  "range",
  "preimage",
  "noop",
];

interface Described {
  readonly system?: string | undefined;
  readonly verifying_key?: unknown;
  readonly wrap?: unknown;
}

interface Key {
  readonly protocol?: string;
  readonly curve?: string;
}

/** Returns the usual name of the curve in a circuit's key, whichever alias the key uses. */
export function curveOf({ verifying_key }: Pick<Described, "verifying_key">): string | undefined {
  const { curve } = (verifying_key ?? {}) as Key;
  if (typeof curve !== "string") return undefined;
  if (/^(alt_?)?bn(128|254)$/i.test(curve)) return "BN254";
  return /^bls12[-_]?381$/i.test(curve) ? "BLS12-381" : curve;
}

/**
 * Names a circuit's protocol and curve, such as "Groth16 on BLS12-381". Lists of circuits don't include
 * their keys, so their items may have only a protocol.
 */
export function proofSystemOf(circuit: Described): string | undefined {
  const { system = (circuit.verifying_key as Key | null | undefined)?.protocol, wrap } = circuit;
  const title = factsOf(system)?.title ?? system;
  if (system === "noir") return `${title} with UltraHonk on BN254`;
  if (system === "sp1" || system === "risc0")
    return `${title} with ${wrap === "plonk" ? "PLONK" : "Groth16"} on BN254`;
  const curve = curveOf(circuit);
  return title === undefined || curve === undefined ? title : `${title} on ${curve}`;
}

function builtInLast<Item>(items: readonly Item[], isBuiltIn: (item: Item) => boolean): readonly Item[] {
  return items.toSorted((one, other) => Number(isBuiltIn(one)) - Number(isBuiltIn(other)));
}

export function ownCircuitsFirst<Circuit extends Pick<CircuitView, "source">>(
  circuits: readonly Circuit[],
): readonly Circuit[] {
  return builtInLast(circuits, ({ source }) => source === "built-in");
}

export function ownNamesFirst(names: readonly string[]): readonly string[] {
  return builtInLast(names, (name) => BUILT_IN_NAMES.includes(name));
}

/** Whether the circuit is known to reject new tasks, and retries of finished ones. */
export function isRetired(circuit: CircuitView | undefined): boolean {
  return circuit?.source === "registered" && circuit.retired === true;
}

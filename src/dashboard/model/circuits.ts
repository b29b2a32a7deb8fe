/** Builds the rows of the circuit list by joining each definition with its statistics from the overview. */

import { ownCircuitsFirst, proofSystemOf } from "../../api/circuit-text.ts";
import type { CircuitView } from "../../api/circuits.ts";
import type { CircuitOverview, Overview } from "../../api/overview.ts";

export interface CircuitRow {
  readonly name: string;
  readonly kind: string;
  readonly paused: boolean;
  readonly retired: boolean;
  /** What to do about the circuit, if it is failing. */
  readonly failing: readonly string[] | undefined;
  readonly isSealedOnly: boolean;
  readonly warnings: readonly string[];
  /**
   * The circuit's statistics. Undefined if the overview omits them, as it does for tenants and when there are
   * too many circuits.
   */
  readonly load: CircuitOverview | undefined;
}

const UNUSED: CircuitOverview = { waiting: 0, leased: 0, provers: 0, slots: 0 };

export function circuitRows(
  circuits: readonly CircuitView[],
  seen: Overview | undefined,
): readonly CircuitRow[] {
  const loads = new Map(Object.entries(seen?.circuits ?? {}));
  const hasAll = seen?.circuits !== undefined && !seen.circuits_omitted;
  return ownCircuitsFirst(circuits).map((circuit) => {
    const { name, setup } = circuit;
    const own = circuit.source === "registered" ? circuit : undefined;
    const system =
      own === undefined
        ? "Built in, on BN254"
        : (proofSystemOf({ verifying_key: { curve: own.curve }, ...own }) ?? "");
    const load = loads.get(name) ?? (hasAll ? UNUSED : undefined);
    return {
      name,
      kind: setup?.startsWith("dev") ? `${system}, keys for development only` : system,
      // Prefer the overview, which is refreshed more often than the definitions.
      paused: (load ?? circuit).paused === true,
      retired: own?.retired === true,
      failing: seen?.findings.find(({ code, subject }) => code === "circuit-failing" && subject === name)
        ?.details,
      isSealedOnly: own?.sealed_only === true,
      warnings: own?.warnings ?? [],
      load,
    };
  });
}

/**
 * Keeps sealed tasks from leaking private inputs. `seal` doesn't know the circuit, so a name in `public`
 * could accidentally include a private field. Before submitting, the client checks the unencrypted input
 * against the circuit's public signals. The cluster's description of the circuit can only block a submission,
 * and never causes more to be revealed.
 */
import type { PublicSignals } from "../proofs/systems/clear-signals.ts";
import { hasCode } from "./errors.ts";

interface CircuitSignals {
  readonly signals: PublicSignals;
  readonly is_noir: boolean;
}

/**
 * The check to run for each sealed task. `seal` registers it here, which keeps its code out of the main
 * client bundle. The key is the body's `sealed` object, so shallow copies of the body are checked too.
 */
export const cleartextChecks = new WeakMap<object, (circuit: CircuitSignals) => void>();

interface CircuitDescription {
  readonly signals?: PublicSignals;
  readonly abi?: unknown;
  readonly retired?: unknown;
}

type CleartextCheck<Options> = (circuit: string, task: unknown, options?: Options) => Promise<undefined>;

/**
 * How long to cache a circuit's signals. `troika start --watch` can change them, but rebuilding and reloading
 * takes longer than this.
 */
const CACHE_MS = 500;

export function createCleartextCheck<Options>(
  read: (circuit: string, options?: Options) => Promise<CircuitDescription>,
): CleartextCheck<Options> {
  const known = new Map<string, CircuitSignals & { readonly expiresAt: number }>();
  return async (circuit, task, options) => {
    const check = cleartextChecks.get(Object(task).sealed);
    if (!check) return;
    try {
      if (performance.now() >= (known.get(circuit)?.expiresAt ?? 0)) {
        const { signals = [], abi, retired } = await read(circuit, options);
        if (!retired)
          known.set(circuit, {
            signals,
            is_noir: abi !== undefined,
            expiresAt: performance.now() + CACHE_MS,
          });
      }
    } catch (error) {
      // Let the submission report an unknown circuit, so that only the affected item fails in a batch.
      if (!hasCode(error, "circuit-unknown")) throw error;
    }
    const found = known.get(circuit);
    if (found) check(found);
  };
}

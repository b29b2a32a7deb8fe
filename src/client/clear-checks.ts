/**
 * `seal` does not know the circuit, so a name in `public` can cover a secret field. The client therefore compares the clear input with
 * the circuit before it sends the task. What the cluster says about the circuit can only stop a submission.
 */
import type { PublicSignals } from "../proofs/systems/clear-signals.ts";
import { ClientError } from "./errors.ts";

interface Known {
  readonly signals: PublicSignals;
  readonly is_noir: boolean;
}

/** `seal` brings the check, so that the client stays small. The key is the field `sealed` of the body, which copies of it share. */
export const clearChecks = new WeakMap<object, (circuit: Known) => void>();

interface Described {
  readonly signals?: PublicSignals;
  readonly abi?: unknown;
  readonly retired?: unknown;
}

type ClearCheck<Options> = (circuit: string, task: unknown, options?: Options) => Promise<void>;

/** `troika start --watch` can give a name new signals, though a rebuild and reload take longer than this. */
const CACHE_MS = 500;

export function clearCheck<Options>(
  read: (circuit: string, options?: Options) => Promise<Described>,
): ClearCheck<Options> {
  const known = new Map<string, Known & { readonly expiresAt: number }>();
  return async (circuit, task, options) => {
    const check = clearChecks.get(Object(task).sealed);
    if (check === undefined) return;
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
      // The submission gets this answer too, and in a batch only for its own item.
      if (!(error instanceof ClientError) || error.code !== "circuit-unknown") throw error;
    }
    const found = known.get(circuit);
    if (found !== undefined) check(found);
  };
}

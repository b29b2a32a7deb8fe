/**
 * Keeps sealed tasks from leaking private inputs. `seal` doesn't know the circuit, so a name in `public`
 * could accidentally include a private field. Before submitting, the client checks the unencrypted input
 * against the circuit's public signals. The cluster's description of the circuit can only block a submission,
 * and never causes more to be revealed.
 */
import type { PublicSignals } from "../proofs/systems/clear-signals.ts";
import { encodeBody, invalidValue } from "./encode.ts";
import { ignoring } from "./errors.ts";
import { checkStoredTask } from "./node-fetch.ts";

export interface CircuitSignals {
  readonly signals: PublicSignals;
  readonly is_noir: boolean;
}

const CHECKS = Symbol.for("troika.cleartextChecks");

/**
 * The check to run for each sealed task. `seal` registers it here, which keeps its code out of the main
 * client bundle. The key is the body's `sealed` object, so shallow copies of the body are checked too. The map
 * is global, because a second copy of the client would otherwise skip the checks silently. That copy may be
 * from another release, so never change the meaning of `CircuitSignals`.
 */
export const cleartextChecks: WeakMap<object, (circuit: CircuitSignals) => void> =
  Reflect.get(globalThis, CHECKS) ?? new WeakMap();
Reflect.set(globalThis, CHECKS, cleartextChecks);

const ADDITIONS = Symbol.for("troika.additionChecks");

/**
 * Each check throws if a body from `seal` has since gained an input or a file, which the envelope doesn't protect.
 * They are keyed and shared like {@link cleartextChecks}.
 */
export const additionChecks: WeakMap<object, (body: object) => void> =
  Reflect.get(globalThis, ADDITIONS) ?? new WeakMap();
Reflect.set(globalThis, ADDITIONS, additionChecks);

interface CircuitDescription {
  readonly signals?: PublicSignals;
  readonly abi?: unknown;
  readonly retired?: unknown;
}

/** Checks the tasks of one request, and reads each of their circuits at most once. */
export type CleartextCheck<Options> = (
  tasks: readonly { readonly circuit: string; readonly sealed?: unknown }[],
  options?: Options,
) => Promise<undefined>;

/**
 * How long to cache a circuit's signals. `troika start --watch` can change them, but rebuilding and reloading
 * takes longer than this.
 */
const CACHE_MS = 500;

export function createCleartextCheck<Options>(
  read: (circuit: string, options?: Options) => Promise<CircuitDescription>,
): CleartextCheck<Options> {
  const known = new Map<string, CircuitSignals & { readonly until: number }>();
  return async (tasks, options) => {
    const seen = new Set<string>();
    for (const task of Array.isArray(tasks) ? tasks : []) {
      const check = cleartextChecks.get(task?.sealed) ?? checkStoredTask(task, encodeBody, invalidValue);
      if (!check) continue;
      const { circuit } = task;
      if (!seen.has(circuit) && performance.now() >= (known.get(circuit)?.until ?? 0)) {
        // Let the submission report an unknown circuit, so that only the affected item fails in a batch.
        const current = await read(circuit, options).catch(ignoring("circuit-unknown"));
        if (current && !current.retired)
          known.set(circuit, {
            ...current,
            signals: current.signals ?? [],
            is_noir: current.abi !== undefined,
            until: performance.now() + CACHE_MS,
          });
      }
      seen.add(circuit);
      const found = known.get(circuit);
      if (found) check(found);
    }
  };
}

/**
 * Cloudflare's production limits, which local workerd doesn't enforce. Both simulators use them:
 * production-worker.ts and test/replica/platform.ts.
 */

/** The maximum depth of nested calls between Workers. Cloudflare doesn't document it, but users report 16. */
export const CALL_DEPTH_MAX = 16;
const WAITING_CONNECTIONS_MAX = 6;
export const HIBERNATE_AFTER_MS = 10_000;

/**
 * The ways to simulate an outgoing call's depth. With "newest", the call inherits its depth from the caller's
 * most recent incoming request. With "first-use", it inherits the depth that applied when the stub was first
 * used.
 */
export const DEPTH_RULES = ["newest", "first-use"] as const;
export type DepthRule = (typeof DEPTH_RULES)[number];

export function depthError(): Error {
  return new Error("Subrequest depth limit exceeded. This request recursed through Workers too many times.");
}

export function overloadedError(): Error {
  const error = new Error("Durable Object is overloaded. Too many requests queued.");
  return Object.assign(error, { overloaded: true, retryable: true });
}

/** Rejects as soon as `signal` is aborted. */
export function abortable<Result>(work: Promise<Result>, signal?: AbortSignal | null): Promise<Result> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted) reject(signal.reason);
    signal?.addEventListener("abort", () => reject(signal.reason));
    work.then(resolve, reject);
  });
}

/**
 * Limits the number of calls awaiting a response, and queues the rest. We apply the limit to an entire
 * Durable Object, which is the stricter interpretation of Cloudflare's rule.
 */
export class Connections {
  /** The number of calls that are in flight or queued. */
  open = 0;
  readonly #queue: (() => void)[] = [];

  async use<Result>(call: () => Promise<Result>, signal?: AbortSignal | null): Promise<Result> {
    if (++this.open > WAITING_CONNECTIONS_MAX) await new Promise<void>((turn) => this.#queue.push(turn));
    try {
      signal?.throwIfAborted();
      return await abortable(call(), signal);
    } finally {
      this.open--;
      this.#queue.shift()?.();
    }
  }
}

/** Returns the R2 and Queue bindings among these variables, changed so that each call goes through `connect`. */
export function countedBindings(
  env: object,
  connect: (call: () => Promise<unknown>) => Promise<unknown>,
): Record<string, object> {
  const counted = ["FILES", "FINISHED"].flatMap((name) => {
    const binding = Reflect.get(env, name);
    const methodOf = (_: object, method: string) => {
      return (...args: unknown[]) => connect(() => binding[method](...args));
    };
    return binding instanceof Object ? [[name, new Proxy({}, { get: methodOf })]] : [];
  });
  return Object.fromEntries(counted);
}

/**
 * The conditions that production-worker.ts simulates. The `PRODUCTION` variable sets the initial values as
 * JSON, and `POST /production` changes them.
 */
export interface Conditions {
  readonly round_trip_ms: number;
  /** How long a storage write takes to become durable. */
  readonly write_ms: number;
  readonly depth_rule: DepthRule;
  /** Replicas whose calls fail with `.overloaded`. */
  readonly overloaded: readonly string[];
}

/**
 * The statistics that `/production` returns, counted since the process started. Reading them doesn't call any
 * replica.
 */
export interface Observed {
  deepest: number;
  depth_errors: number;
  instances: number;
}

/**
 * Keeps a replica's calls to R2 and the Queue from taking the connections that it needs for its peers. A Durable
 * Object can wait for six responses at once, and these calls can't be canceled, so one that we have given up on
 * still counts. Each instance counts its own calls, because they end with it.
 */
import type { Configuration } from "../../config/configuration.ts";

const BUCKET_CALLS_MAX = 2;
const QUEUE_CALLS_MAX = 1;
/** After this long, we assume that a binding's calls will never end. */
const STUCK_MS = 600_000;

/** Wraps a binding, so that its methods reject while `max` of their calls are waiting. */
function bounded<Binding extends object>(binding: Binding, max: number, onStuck: () => void): Binding {
  let waiting = 0;
  let calledAt = 0;
  async function call(method: string | symbol, args: readonly unknown[]): Promise<unknown> {
    if (waiting >= max) {
      if (Date.now() - calledAt >= STUCK_MS) onStuck();
      throw new Error("no response yet to an earlier request");
    }
    waiting++;
    calledAt = Date.now();
    try {
      return await Reflect.apply(Reflect.get(binding, method) as () => unknown, binding, args);
    } finally {
      waiting--;
    }
  }
  return new Proxy({} as Binding, {
    get:
      (_, method) =>
      (...args: unknown[]) =>
        call(method, args),
  });
}

/** @param onStuck Must restart the instance, which is the only way to end its calls. */
export function withBoundedCalls(configuration: Configuration, onStuck: () => void): Configuration {
  const { file_store: store, finished_queue: queue } = configuration;
  return {
    ...configuration,
    ...(store && "r2" in store && { file_store: { r2: bounded(store.r2, BUCKET_CALLS_MAX, onStuck) } }),
    ...(queue && { finished_queue: bounded(queue, QUEUE_CALLS_MAX, onStuck) }),
  };
}

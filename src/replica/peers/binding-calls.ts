/**
 * Keeps a replica's calls to R2 and the Queue from taking the connections that it needs for its peers. A Durable
 * Object can wait for six responses at once, and these calls can't be canceled, so one that we have given up on
 * still counts. Each instance counts its own calls, because they end with it.
 */
import type { Configuration } from "../../config/configuration.ts";

/** This leaves three connections for the peers. */
const CALLS_MAX = 3;
/** One lost response doesn't block a binding, and a binding that hangs doesn't block the other. */
const CALLS_PER_BINDING_MAX = 2;
/** After this long, we assume that a call will never end. */
const STUCK_MS = 600_000;

interface Call {
  readonly binding: object;
  readonly since: number;
}

/** Wraps a binding, so that its methods reject while too many calls are waiting. */
function bounded<Binding extends object>(binding: Binding, waiting: Set<Call>, onStuck: () => void): Binding {
  function isBlockedBy(calls: readonly Call[]): boolean {
    const own = calls.filter((other) => other.binding === binding);
    return calls.length >= CALLS_MAX || own.length >= CALLS_PER_BINDING_MAX;
  }
  async function call(method: string | symbol, args: readonly unknown[]): Promise<unknown> {
    if (isBlockedBy([...waiting])) {
      if (isBlockedBy([...waiting].filter(({ since }) => Date.now() - since >= STUCK_MS))) onStuck();
      throw new Error("no response yet to an earlier request");
    }
    const started = { binding, since: Date.now() };
    waiting.add(started);
    try {
      return await Reflect.apply(Reflect.get(binding, method) as () => unknown, binding, args);
    } finally {
      waiting.delete(started);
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
  const waiting = new Set<Call>();
  return {
    ...configuration,
    ...(store && "r2" in store && { file_store: { r2: bounded(store.r2, waiting, onStuck) } }),
    ...(queue && { finished_queue: bounded(queue, waiting, onStuck) }),
  };
}

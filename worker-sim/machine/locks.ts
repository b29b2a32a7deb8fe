/**
 * Locks for resources, such as GPUs, that several pools on one machine may share, for example while a new
 * pool replaces an old one. Each lock is an abstract Unix socket, which the kernel releases when its process
 * exits. Abstract sockets exist only on Linux, and aren't shared between containers.
 */
import { connect, createServer } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { killOrphansOfDeadPools } from "./orphans.ts";

const POLL_MS = 200;
/** Locks that another pool was waiting for when this pool released them. */
const wanted = new Set<string>();

export interface LockEvents {
  /** Called periodically while waiting for the lock. */
  readonly onWait?: (() => void) | undefined;
  /** Called periodically while the caller holds the lock and someone else is waiting for it. */
  readonly onWanted?: (() => void) | undefined;
}

/**
 * Waits until the GPU is free, and locks it. Returns a function that releases the lock.
 *
 * @param device A GPU, or a comma-separated list of GPUs.
 * @param share This slot's index among the pool's slots that use the same device concurrently.
 */
export async function lockGpu(
  device: string,
  signal: AbortSignal,
  { share = 0, ...events }: LockEvents & { readonly share?: number } = {},
): Promise<() => void> {
  const held = new DisposableStack();
  try {
    // Every pool acquires the locks in sorted order, which prevents deadlocks.
    for (const gpu of [...new Set(gpusIn(device))].sort())
      held.defer(await lockOneOf([share === 0 ? `gpu-${gpu}` : `gpu-${gpu}+${share}`], signal, events));
  } catch (error) {
    held.dispose();
    throw error;
  }
  // If the previous lock holder was killed, its command may still be using the GPU for another second. Make
  // sure that it is gone.
  await killOrphansOfDeadPools();
  return () => held.dispose();
}

/** Parses a `CUDA_VISIBLE_DEVICES` value. */
export function gpusIn(devices: string): readonly string[] {
  return devices.split(",").flatMap((gpu) => gpu.trim() || []);
}

/** Acquires whichever of these locks becomes free first. Returns a function that releases it. */
export async function lockOneOf(
  names: readonly string[],
  signal: AbortSignal,
  { onWait, onWanted }: LockEvents = {},
): Promise<() => void> {
  if (process.platform !== "linux") return () => {};
  const paths = names.map((name) => `\0troika-${name}`);
  // Give a waiting pool time to take the lock. Otherwise, a pool that always has more work would starve it.
  if (paths.filter((path) => wanted.delete(path)).length > 0) await sleep(2 * POLL_MS, undefined, { signal });
  for (;;) {
    signal.throwIfAborted();
    for (const path of paths) {
      const release = await listen(path, onWanted);
      if (release !== undefined) return release;
    }
    for (const path of paths) notifyHolder(path);
    onWait?.();
    await sleep(POLL_MS, undefined, { signal });
  }
}

/** Notifies the lock's holder that we are waiting for it. */
function notifyHolder(path: string): void {
  const socket = connect({ path }, () => socket.destroy());
  // The connection fails if the lock has been released in the meantime, which is harmless.
  socket.on("error", () => {});
  socket.unref();
}

/** Tries to acquire the lock by listening on its socket. Returns undefined if the lock is already held. */
function listen(path: string, onWanted: LockEvents["onWanted"]): Promise<(() => void) | undefined> {
  return new Promise((resolve, reject) => {
    const server = createServer((socket) => {
      wanted.add(path);
      socket.destroy();
      onWanted?.();
    });
    server.on("error", (error: NodeJS.ErrnoException) => {
      if (error.code === "EADDRINUSE") resolve(undefined);
      else reject(error);
    });
    server.listen({ path }, () => resolve(() => server.close()));
    server.unref();
  });
}

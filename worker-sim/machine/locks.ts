/**
 * Locks for what the pools of this machine share, such as a GPU, for example while a new pool replaces an old
 * one. The lock is an abstract socket, which the kernel removes together with its process. Only Linux has them, and
 * containers do not share them.
 */
import { connect, createServer } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { killOrphansOfDeadPools } from "./orphans.ts";

const POLL_MS = 200;
/** Locks that another pool waited for when this pool released them. */
const wanted = new Set<string>();

export interface LockEvents {
  /** Called again and again while this waits for the lock. */
  readonly onWait?: (() => void) | undefined;
  /** Called again and again while this has the lock and another one waits. */
  readonly onWanted?: (() => void) | undefined;
}

/**
 * Waits until the GPU is free. Returns the function that releases it.
 * @param device one GPU, or several with commas between them
 * @param share counts the earlier slots of the pool that have the same device, and prove on it at the same time
 */
export async function lockGpu(
  device: string,
  signal: AbortSignal,
  { share = 0, ...events }: LockEvents & { readonly share?: number } = {},
): Promise<() => void> {
  const releases: (() => void)[] = [];
  function release(): void {
    for (const one of releases) one();
  }
  try {
    // All pools lock in this order, so no two wait for each other.
    for (const gpu of [...new Set(gpusIn(device))].sort())
      releases.push(await lockOneOf([share === 0 ? `gpu-${gpu}` : `gpu-${gpu}+${share}`], signal, events));
  } catch (error) {
    release();
    throw error;
  }
  // A pool that was killed has released its lock, but its command may need another second to end.
  await killOrphansOfDeadPools();
  return release;
}

/** Reads a value of `CUDA_VISIBLE_DEVICES`. */
export function gpusIn(devices: string): readonly string[] {
  return devices.split(",").flatMap((gpu) => gpu.trim() || []);
}

/** Waits until one of these locks is free. Returns the function that releases it. */
export async function lockOneOf(
  names: readonly string[],
  signal: AbortSignal,
  { onWait, onWanted }: LockEvents = {},
): Promise<() => void> {
  if (process.platform !== "linux") return () => {};
  const paths = names.map((name) => `\0troika-${name}`);
  // The pause lets the waiting pool in. Otherwise a pool that always has another proof would keep the lock.
  if (paths.filter((path) => wanted.delete(path)).length > 0) await sleep(2 * POLL_MS, undefined, { signal });
  for (;;) {
    signal.throwIfAborted();
    for (const path of paths) {
      const release = await listen(path, onWanted);
      if (release !== undefined) return release;
    }
    for (const path of paths) askFor(path);
    onWait?.();
    await sleep(POLL_MS, undefined, { signal });
  }
}

/** Tells the process that has the lock that another one waits. */
function askFor(path: string): void {
  const socket = connect({ path }, () => socket.destroy());
  // The lock may have been released meanwhile.
  socket.on("error", () => {});
  socket.unref();
}

/** Takes the lock, or returns undefined if another process listens there. */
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

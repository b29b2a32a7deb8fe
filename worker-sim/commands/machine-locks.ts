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

/** Waits until the GPU is free. Returns the function that releases it. */
export async function lockGpu(device: string, signal: AbortSignal): Promise<() => void> {
  const release = await lockOneOf([`gpu-${device}`], signal);
  // A pool that was killed has released its lock, but its command may need another second to end.
  await killOrphansOfDeadPools();
  return release;
}

/** Waits until one of these locks is free. Returns the function that releases it. */
export async function lockOneOf(names: readonly string[], signal: AbortSignal): Promise<() => void> {
  if (process.platform !== "linux") return () => {};
  const paths = names.map((name) => `\0troika-${name}`);
  // The pause lets the waiting pool in. Otherwise a pool that always has another proof would keep the lock.
  if (paths.filter((path) => wanted.delete(path)).length > 0) await sleep(2 * POLL_MS, undefined, { signal });
  for (;;) {
    signal.throwIfAborted();
    for (const path of paths) {
      const release = await listen(path);
      if (release !== undefined) return release;
    }
    for (const path of paths) askFor(path);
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
function listen(path: string): Promise<(() => void) | undefined> {
  return new Promise((resolve, reject) => {
    const server = createServer((socket) => {
      wanted.add(path);
      socket.destroy();
    });
    server.on("error", (error: NodeJS.ErrnoException) => {
      if (error.code === "EADDRINUSE") resolve(undefined);
      else reject(error);
    });
    server.listen({ path }, () => resolve(() => server.close()));
    server.unref();
  });
}

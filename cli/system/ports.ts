/** Finds out whether ports are free. */
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";

const LOOPBACK = "127.0.0.1";
const POLL_MS = 100;
/**
 * We need a timeout because firewalls and WSL's mirrored networking can silently drop a loopback connection
 * instead of refusing it.
 */
const CONNECT_TIMEOUT_MS = 1_000;

export type PortState = "free" | "in-use" | "forbidden" | "no-such-address";

/**
 * Checks a port by trying to bind it.
 * @param host The address to bind, or `*` for all interfaces.
 */
export function portState(port: number, host = LOOPBACK): Promise<PortState> {
  return new Promise((resolve, reject) => {
    const probe = createServer();
    probe.once("error", (error: NodeJS.ErrnoException) => {
      if (error.code === "EADDRINUSE") resolve("in-use");
      else if (error.code === "EACCES") resolve("forbidden");
      else if (error.code === "EADDRNOTAVAIL" || error.code === "EAFNOSUPPORT") resolve("no-such-address");
      else reject(error);
    });
    const where = host === "*" ? { port } : { port, host };
    probe.listen({ ...where, exclusive: true }, () => probe.close(() => resolve("free")));
  });
}

/** Whether a program accepts connections at this address. */
async function isListening(port: number, host: string): Promise<boolean> {
  const socket = connect({ port, host, signal: AbortSignal.timeout(CONNECT_TIMEOUT_MS) });
  try {
    await once(socket, "connect");
    return true;
  } catch {
    return false;
  } finally {
    socket.destroy();
  }
}

/**
 * Checks a port that clients will reach as `localhost`. Binding it isn't enough: that name also resolves to
 * ::1, and macOS allows the bind while another program listens on all addresses.
 */
export async function localhostPortState(port: number, host: string): Promise<PortState> {
  const listening = await Promise.all([LOOPBACK, "::1"].map((address) => isListening(port, address)));
  return listening.includes(true) ? "in-use" : portState(port, host);
}

/** Polls a port until it is no longer in use or `deadline` has passed, and returns its state. */
export async function portStateBy(
  deadline: number,
  port: number,
  host: string,
  check: typeof localhostPortState = portState,
): Promise<PortState> {
  for (;;) {
    const state = await check(port, host);
    if (state !== "in-use" || Date.now() >= deadline) return state;
    await sleep(POLL_MS);
  }
}

/**
 * Chooses a port for a program that is about to start, and reserves it by leaving a connection in TIME_WAIT.
 * For a minute, Linux then doesn't assign the port to any other socket, but a server can still bind it by
 * number with SO_REUSEADDR, as Node and workerd do.
 */
export async function freePort(): Promise<number> {
  // The side that closes first enters TIME_WAIT.
  const probe = createServer((socket) => socket.destroy());
  await new Promise<void>((resolve) => probe.listen({ port: 0, host: LOOPBACK }, resolve));
  const { port } = probe.address() as AddressInfo;
  // If the connection fails, the port is still usable without a reservation.
  await once(connect(port, LOOPBACK).resume(), "close").catch(() => {});
  await new Promise((resolve) => probe.close(resolve));
  return port;
}

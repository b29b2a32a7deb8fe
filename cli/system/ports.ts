/** Finds out whether ports are free. */
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";

const LOOPBACK = "127.0.0.1";
const POLL_MS = 100;

export type PortState = "free" | "in-use" | "forbidden" | "no-such-address";

/** @param host `*` stands for all addresses of this machine */
export function portState(port: number, host = LOOPBACK): Promise<PortState> {
  return new Promise((resolve, reject) => {
    const probe = createServer();
    probe.once("error", (error: NodeJS.ErrnoException) => {
      if (error.code === "EADDRINUSE") resolve("in-use");
      else if (error.code === "EACCES") resolve("forbidden");
      else if (error.code === "EADDRNOTAVAIL") resolve("no-such-address");
      else reject(error);
    });
    const where = host === "*" ? { port } : { port, host };
    probe.listen({ ...where, exclusive: true }, () => probe.close(() => resolve("free")));
  });
}

/** Waits until the port is free, and otherwise returns what keeps it from being used at `deadline`. */
export async function portStateBy(deadline: number, port: number, host: string): Promise<PortState> {
  for (;;) {
    const state = await portState(port, host);
    if (state !== "in-use" || Date.now() >= deadline) return state;
    await sleep(POLL_MS);
  }
}

/**
 * Chooses a port for a program that is about to start, and reserves it by leaving a connection in TIME_WAIT. For a minute, Linux then
 * doesn't assign the port to any other socket, but a server can still bind it by number with SO_REUSEADDR, as Node and workerd do.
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

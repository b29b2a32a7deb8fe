/** Checks that the ports of a local cluster are free. */
import { type AddressInfo, createServer } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { Problem } from "../../process/problem.ts";
import { HOST, type Layout } from "../local-cluster/layout.ts";

const POLL_MS = 100;

type PortState = "free" | "in-use" | "forbidden" | "no-such-address";

/** @param host `*` stands for all addresses of this machine */
export function portState(port: number, host = HOST): Promise<PortState> {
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

export async function freePort(): Promise<number> {
  const probe = createServer();
  await new Promise<void>((resolve) => probe.listen({ port: 0, host: HOST }, resolve));
  const { port } = probe.address() as AddressInfo;
  await new Promise((resolve) => probe.close(resolve));
  return port;
}

function sentence(port: number, owner: string, state: PortState): string {
  if (state === "forbidden")
    return `Port ${port}, which ${owner} needs, may not be used by this account: choose another port with --port.`;
  return (
    `Port ${port}, which ${owner} needs, is in use by another program. Stop that program, or choose other ports with --port. ` +
    `\`ss -ltnp "sport = :${port}"\` or \`lsof -iTCP:${port} -sTCP:LISTEN\` shows the program.`
  );
}

/**
 * @param timeout_ms how long to wait for a port: after a launcher was killed, its programs need some time to end
 * @throws {Problem} with the first port in use
 */
export async function requireFreePorts(layout: Layout, timeout_ms: number): Promise<void> {
  const needed = [{ name: "the router", port: layout.routerPort }, ...layout.members];
  const deadline = Date.now() + timeout_ms;
  for (const { name, port } of needed) {
    const state = await portStateBy(deadline, port, HOST);
    if (state !== "free") throw new Problem(sentence(port, name, state));
  }
}

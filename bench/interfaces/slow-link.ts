/**
 * A TCP relay that adds latency without limiting bandwidth. It runs in its own process, so that its CPU time
 * counts for neither side.
 */
import { fork } from "node:child_process";
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { killOnExit } from "../../test/support/children.ts";
import { freePort } from "../../test/support/ports.ts";

/** The most bytes in flight in one direction, like a TCP window. */
const WINDOW_BYTES = 2 ** 26;

export async function startSlowLink(target: string, roundTripMs: number) {
  const url = new URL(target);
  url.port = String(await freePort());
  const relay = killOnExit(fork(import.meta.filename, [target, url.port, String(roundTripMs)]));
  await once(relay, "message");
  return { url: url.origin, close: async () => void relay.kill("SIGKILL") };
}

function forward(from: Socket, to: Socket, delayMs: number): void {
  let inFlight = 0;
  from.on("data", (chunk: Buffer) => {
    inFlight += chunk.length;
    if (inFlight > WINDOW_BYTES) from.pause();
    const written = () => {
      inFlight -= chunk.length;
      if (inFlight <= WINDOW_BYTES) from.resume();
    };
    setTimeout(() => to.write(chunk, written), delayMs);
  });
  from.on("end", () => setTimeout(() => to.end(), delayMs));
  from.on("error", () => setTimeout(() => to.destroy(), delayMs));
}

if (process.argv[1] === import.meta.filename) {
  const [target = "", port, roundTrip] = process.argv.slice(2);
  const [{ hostname: host, port: targetPort }, roundTripMs] = [new URL(target), Number(roundTrip)];
  const options = { allowHalfOpen: true, noDelay: true };
  const relay = async (near: Socket): Promise<void> => {
    // TCP's handshake takes one round trip.
    await sleep(roundTripMs);
    if (near.destroyed) return;
    const far = connect({ host, port: Number(targetPort), ...options });
    forward(near, far, roundTripMs / 2);
    forward(far, near, roundTripMs / 2);
  };
  createServer(options, (near) => void relay(near.on("error", () => undefined))).listen(
    Number(port),
    host,
    () => process.send?.("listening"),
  );
}

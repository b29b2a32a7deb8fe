/** Creates a transport that sends calls for any replica to `address`, through a mock `fetch`. */
import { expect, test } from "vitest";
import { encode } from "../../src/protocol/json-text.ts";
import { RemoteReplica } from "../../src/protocol/remote-replica.ts";
import { AddressTransport } from "../../src/replica/peers/address-transport.ts";
import { ORDER_HEADER } from "../../src/replica/peers/arrival-order.ts";
import { NoConnection } from "../../src/replica/peers/failures.ts";
import { respond } from "../../src/replica/peers/transport.ts";

function transportTo(
  address: string,
  response: (url: string, init: RequestInit) => Promise<Response>,
): AddressTransport {
  const hosts = { own: "coordinator-1", keyOf: () => "5".repeat(64) };
  const access = { network: { fetch: response }, hosts };
  return new AddressTransport((name) => new RemoteReplica(access, name, address));
}

test.each(["https://10.0.0.2:9443", "https://peer-2.example:9443", "https://peer"])(
  "returns the response of a replica at %s",
  async (address) => {
    const response = '{"v":2}';
    const transport = transportTo(address, async (url) => respond(new Request(url), response));
    expect(await transport.ask("coordinator-2", "/peer/hello", encode({}), 1_000)).toBe(response);
  },
);

test.each([
  ["accepts no connection", true, () => Promise.reject(new Error("Network connection lost."))],
  ["refuses the request", false, async () => new Response(null, { status: 503 })],
  ["is silent", false, () => new Promise<Response>(() => {})],
] as const)("a call fails if the host %s (NoConnection: %s)", async (_, isGone, response) => {
  const call = transportTo("https://peer", response).ask("coordinator-2", "/peer/hello", encode({}), 10);
  const error = await call.catch((thrown: unknown) => thrown);
  expect(error).toBeInstanceOf(Error);
  expect(error instanceof NoConnection).toBe(isGone);
});

test("an unordered call has no sequence number, so it neither waits for others nor leaves a gap", async () => {
  const numbers: (string | undefined)[] = [];
  const transport = transportTo("https://peer", async (_, { headers }) => {
    numbers.push(new Headers(headers).get(ORDER_HEADER)?.split(".").at(-1));
    return new Response("{}");
  });
  for (const mayOvertake of [false, true, false])
    await transport.ask("coordinator-2", "/peer/hello", encode({}), 1_000, undefined, mayOvertake);
  expect(numbers).toEqual(["0", undefined, "1"]);
});

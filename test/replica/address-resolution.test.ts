/** Tests how a replica's name is resolved to a binding or URL. */
import { describe, expect, test } from "vitest";
import { parseConfiguration } from "../../src/config/configuration.ts";
import { createEndpointResolver } from "../../src/protocol/stubs.ts";

const namespace = (name: string) => ({ name, idFromName: () => name, get: () => ({}) }) as never;
const WORKER = { REPLICA: namespace("REPLICA"), REPLICA_2: namespace("REPLICA_2") };
const HOST = { REPLICA: WORKER.REPLICA, HOST_NETWORK: { fetch: async () => new Response() } };
const [A, B] = ["https://10.0.0.1:9443", "https://10.0.0.2:9443"];
const KEYS = ["coordinator-1", "coordinator-2"].map((name) => `${name}=${"5".repeat(64)}`).join(",");
const ON_HOST = {
  HOST_REPLICA: "coordinator-1",
  PEERS: `coordinator-1=${A},coordinator-2=${B}`,
  PEER_KEYS: KEYS,
};

function placeOf(
  env: typeof WORKER | typeof HOST,
  variables: Readonly<Record<string, string>>,
  member: string,
  recorded?: string,
  given?: string,
): unknown {
  return createEndpointResolver(env, parseConfiguration({ ...variables }), () => recorded)(member, given);
}

describe("replica address resolution", () => {
  test("defaults to the Worker's REPLICA binding", () => {
    expect(placeOf(WORKER, {}, "coordinator-2.a1")).toBe(WORKER.REPLICA);
  });

  test("prefers the recorded address to the one in PEERS", () => {
    const PEERS = "coordinator-2=REPLICA_2";
    expect(placeOf(WORKER, { PEERS }, "coordinator-2.a1")).toBe(WORKER.REPLICA_2);
    expect(placeOf(WORKER, { PEERS }, "coordinator-1.a1")).toBe(WORKER.REPLICA);
    expect(placeOf(WORKER, { PEERS }, "coordinator-2.a1", "REPLICA")).toBe(WORKER.REPLICA);
  });

  test("falls back to PEERS if the caller can't use the recorded address", () => {
    expect(placeOf(HOST, ON_HOST, "coordinator-2.a1", "REPLICA_2")).toBe(B);
    expect(placeOf(WORKER, { PEERS: "coordinator-2=REPLICA_2" }, "coordinator-2.a1", B)).toBe(
      WORKER.REPLICA_2,
    );
  });

  test("uses the local binding for a host's own replica, unless it has moved to another host", () => {
    expect(placeOf(HOST, ON_HOST, "coordinator-1")).toBe(HOST.REPLICA);
    expect(placeOf(HOST, ON_HOST, "coordinator-1", A)).toBe(HOST.REPLICA);
    expect(placeOf(HOST, ON_HOST, "coordinator-1", "https://10.0.0.9:9443")).toBe("https://10.0.0.9:9443");
  });

  test("throws for an unknown replica on a self-hosted machine, instead of using the local binding", () => {
    expect(() => placeOf(HOST, ON_HOST, "coordinator-4")).toThrow(
      "the address of coordinator-4 is not known",
    );
    expect(placeOf(WORKER, {}, "coordinator-4")).toBe(WORKER.REPLICA);
  });

  test("uses an explicit address without any fallback", () => {
    expect(placeOf(WORKER, {}, "coordinator-2", "REPLICA", "REPLICA_2")).toBe(WORKER.REPLICA_2);
    expect(() => placeOf(WORKER, {}, "coordinator-2", undefined, "REPLICA_3")).toThrow(
      "coordinator-2 cannot be reached at REPLICA_3 from here",
    );
  });

  test("throws if the configured binding is missing, instead of calling the wrong Worker", () => {
    expect(() => placeOf(WORKER, { PEERS: "coordinator-3=REPLICA_3" }, "coordinator-3")).toThrow("REPLICA_3");
  });
});

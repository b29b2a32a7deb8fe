/** Which of its addresses a replica is called at. */
import { describe, expect, test } from "vitest";
import { parseConfiguration } from "../../src/config/configuration.ts";
import { placesOf } from "../../src/protocol/stubs.ts";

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
  return placesOf(env, parseConfiguration({ ...variables }), () => recorded)(member, given);
}

describe("a replica is called", () => {
  test("in the Worker's own class if nothing else is known", () => {
    expect(placeOf(WORKER, {}, "coordinator-2.a1")).toBe(WORKER.REPLICA);
  });

  test("at the configured address, and rather at the recorded one", () => {
    const PEERS = "coordinator-2=REPLICA_2";
    expect(placeOf(WORKER, { PEERS }, "coordinator-2.a1")).toBe(WORKER.REPLICA_2);
    expect(placeOf(WORKER, { PEERS }, "coordinator-1.a1")).toBe(WORKER.REPLICA);
    expect(placeOf(WORKER, { PEERS }, "coordinator-2.a1", "REPLICA")).toBe(WORKER.REPLICA);
  });

  test("at the configured address if the recorded one leads nowhere from here", () => {
    expect(placeOf(HOST, ON_HOST, "coordinator-2.a1", "REPLICA_2")).toBe(B);
    expect(placeOf(WORKER, { PEERS: "coordinator-2=REPLICA_2" }, "coordinator-2.a1", B)).toBe(
      WORKER.REPLICA_2,
    );
  });

  test("on its own host without the network, unless it has moved to another one", () => {
    expect(placeOf(HOST, ON_HOST, "coordinator-1")).toBe(HOST.REPLICA);
    expect(placeOf(HOST, ON_HOST, "coordinator-1", A)).toBe(HOST.REPLICA);
    expect(placeOf(HOST, ON_HOST, "coordinator-1", "https://10.0.0.9:9443")).toBe("https://10.0.0.9:9443");
  });

  test("not on the host that calls if its address is not known", () => {
    expect(() => placeOf(HOST, ON_HOST, "coordinator-4")).toThrow(
      "the address of coordinator-4 is not known",
    );
    expect(placeOf(WORKER, {}, "coordinator-4")).toBe(WORKER.REPLICA);
  });

  test("only at the address that is given", () => {
    expect(placeOf(WORKER, {}, "coordinator-2", "REPLICA", "REPLICA_2")).toBe(WORKER.REPLICA_2);
    expect(() => placeOf(WORKER, {}, "coordinator-2", undefined, "REPLICA_3")).toThrow(
      "coordinator-2 cannot be reached at REPLICA_3 from here",
    );
  });

  test("nowhere, rather than in the wrong Worker, while its binding is missing", () => {
    expect(() => placeOf(WORKER, { PEERS: "coordinator-3=REPLICA_3" }, "coordinator-3")).toThrow("REPLICA_3");
  });
});

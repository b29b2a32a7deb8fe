/**
 * Tests how often the public health and readiness checks query the replicas, and how stale their responses
 * may be.
 */
import { createHash } from "node:crypto";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { type FakeGroup, fakeGroup, NAMES, timed } from "./fake-group.ts";
import { sendRequest } from "./send-request.ts";

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date"] });
});
afterEach(() => {
  vi.useRealTimers();
});

const TOKEN = "a-submitter-s-token";
const TOKENS = JSON.stringify([
  { name: "s", role: "submitter", sha256: createHash("sha256").update(TOKEN).digest("hex") },
]);
let groups = 0;

/** Creates fake replicas and a `get` function that calls a router with tokens configured. */
function deployed(): {
  readonly fake: FakeGroup;
  get(path: string, headers?: Readonly<Record<string, string>>): ReturnType<typeof sendRequest>;
} {
  const fake = fakeGroup();
  groups += 1;
  const env = { CLUSTER_ID: `looked-at-${groups}`, TROIKA_TOKENS: TOKENS };
  return { fake, get: (path, headers = {}) => sendRequest(fake, path, { headers }, env) };
}

function leads(fake: FakeGroup, leader: string | undefined, term: number): void {
  for (const name of NAMES) {
    const view = leader === undefined ? {} : { leader, leads: name === leader, ready: name === leader };
    fake.observed(name, { term, ...view });
  }
}

describe("health checks without a token", () => {
  it("make the router query the replicas at most once a second", async () => {
    const { fake, get } = deployed();
    leads(fake, "coordinator-1", 1);
    const paths = ["/readyz", "/health", "/replicas/coordinator-2/health", "/replicas/coordinator-2/livez"];
    for (let ms = 0; ms < 3_000; ms += 50) {
      const { result } = await timed(Promise.all(paths.flatMap((path) => [get(path), get(path)])));
      expect(result.map(({ status }) => status)).toEqual(result.map(() => 200));
      await vi.advanceTimersByTimeAsync(50);
    }
    // Six calls per second: three leader probes, the leader's health, and coordinator-2's health and
    // liveness.
    expect(fake.observations.length).toBeLessThanOrEqual(4 * 6);
  });

  it("reflect a new or lost leader within a second", async () => {
    const { fake, get } = deployed();
    for (const [leader, status] of [
      ["coordinator-1", 200],
      [undefined, 503],
      ["coordinator-3", 200],
    ] as const) {
      leads(fake, leader, 1 + fake.observations.length);
      await vi.advanceTimersByTimeAsync(1_000);
      const { result } = await timed(get("/readyz"));
      expect([result.status, result.body.leader]).toEqual([status, leader]);
    }
  });

  it("still respond if the request that queried the replicas was interrupted", async () => {
    const { fake, get } = deployed();
    // Replicas that never respond simulate an interrupted request, whose query never ends.
    void get("/readyz");
    await vi.advanceTimersByTimeAsync(10);
    leads(fake, "coordinator-1", 1);
    const { result, ms } = await timed(get("/readyz"));
    expect(result.status).toBe(200);
    expect(ms).toBeLessThan(1_100);
  });
});

it("a request with a valid token bypasses the health cache", async () => {
  const { fake, get } = deployed();
  const leaderFor = async (authorization: string): Promise<unknown> =>
    (await timed(get("/readyz", { authorization }))).result.body.leader;
  leads(fake, "coordinator-1", 1);
  expect(await leaderFor("Bearer unknown")).toBe("coordinator-1");
  leads(fake, "coordinator-2", 2);
  expect(await leaderFor(`Bearer ${TOKEN}`)).toBe("coordinator-2");
});

it("a local cluster without tokens doesn't cache health checks", async () => {
  const fake = fakeGroup();
  for (const leader of ["coordinator-1", "coordinator-2"]) {
    leads(fake, leader, 1 + fake.observations.length);
    const { result } = await timed(sendRequest(fake, "/readyz", {}, { CLUSTER_ID: "looked-at-locally" }));
    expect(result.body.leader).toBe(leader);
  }
});

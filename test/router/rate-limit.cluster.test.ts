/** Tests the rate limiter's token buckets, both in isolation and in a real Worker. */
import { createHash } from "node:crypto";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { clientNetwork, RateLimit } from "../../src/router/middleware/rate-limit.ts";
import { type Cluster, event, ready, startCluster } from "../cluster/harness.ts";

describe("a bucket", () => {
  it("accepts a burst, then one request per interval, and returns the time to wait", () => {
    const limit = new RateLimit(10, 3);
    expect([0, 1, 2].map(() => limit.take("a", 1_000))).toEqual([0, 0, 0]);
    expect(limit.take("a", 1_000)).toBe(100);
    expect(limit.take("a", 1_050)).toBe(50);
    expect([limit.take("a", 1_100), limit.take("a", 1_100)]).toEqual([0, 100]);
  });

  it("is separate for each client, and never exceeds the burst", () => {
    const limit = new RateLimit(10, 2);
    expect([limit.take("a", 0), limit.take("a", 0), limit.take("b", 0)]).toEqual([0, 0, 0]);
    expect(limit.take("a", 0)).toBe(100);
    const later = [0, 1, 2].map(() => limit.take("a", 60_000));
    expect(later).toEqual([0, 0, 100]);
  });

  it("uses bounded memory with any number of clients", () => {
    const limit = new RateLimit(1, 1);
    for (let i = 0; i < 30_000; i++) limit.take(`address ${i}`, i);
    expect(limit.size).toBe(10_000);
    expect(limit.take("address 29999", 29_999)).toBe(1_000);
  });

  it("tolerates the clock jumping backward", () => {
    const limit = new RateLimit(10, 1);
    expect([limit.take("a", 5_000), limit.take("a", 1_000)]).toEqual([0, 100]);
  });
});

describe("an address", () => {
  it.each([
    ["203.0.113.7", "203.0.113.7"],
    ["2001:db8:1:2:3:4:5:6", "2001:db8:1:2"],
    ["2001:db8:1:2::9", "2001:db8:1:2"],
    ["2001:db8::9", "2001:db8:0:0"],
    ["::1", ":0:0:0"],
  ])("%s counts as %s", (address, network) => {
    const request = new Request("https://troika.example", { headers: { "cf-connecting-ip": address } });
    expect(clientNetwork(request)).toBe(network);
  });

  it("is unknown without the platform's header", () => {
    expect(clientNetwork(new Request("https://troika.example"))).toBeUndefined();
  });
});

describe("a Worker with a rate limit", () => {
  const sha256 = (token: string): string => createHash("sha256").update(token).digest("hex");
  const bearer = (token: string) => ({ authorization: `Bearer ${token}` });
  let cluster: Cluster;
  beforeAll(async () => {
    const tokens = ["ada", "bob", "ops"].map((name) => ({ name, role: "operator", sha256: sha256(name) }));
    cluster = await startCluster({
      variables: {
        TROIKA_TOKENS: JSON.stringify(tokens),
        RATE_LIMIT_PER_S: "1",
        RATE_LIMIT_BURST: "20",
      },
    });
    await ready(cluster);
  });
  afterAll(() => cluster.stop());

  it("returns 429 and Retry-After to a token over the limit, and still serves other tokens", async () => {
    const responses = await Promise.all(
      Array.from({ length: 40 }, (_, i) =>
        // Use a different address for each request, so that only the per-token limit applies.
        cluster.post("/events", event("Many", { i }), {
          ...bearer("ada"),
          "cf-connecting-ip": `192.0.2.${i}`,
        }),
      ),
    );
    const limited = responses.filter(({ status }) => status === 429);
    const done = responses.filter(({ status }) => status === 200);
    expect(limited.length + done.length).toBe(40);
    // Expect the burst, plus whatever was refilled while the requests were being sent.
    expect(done.length).toBeGreaterThanOrEqual(20);
    expect(done.length).toBeLessThan(30);
    for (const { headers, body } of limited) {
      expect(headers.get("retry-after")).toBe("1");
      expect(body).toMatchObject({ code: "rate-limited", retryable: true, success: false, status: 429 });
      expect(body.detail).toContain("with this token");
    }
    const { body } = await cluster.json("/events", {
      headers: { ...bearer("bob"), "cf-connecting-ip": "192.0.2.200" },
    });
    expect(body.count).toBe(done.length);
  });

  it("rate-limits an address that sends invalid tokens, without affecting other addresses", async () => {
    const guess = (address: string) =>
      cluster.json("/status", { headers: { ...bearer("guess"), "cf-connecting-ip": address } });
    const responses = await Promise.all(Array.from({ length: 40 }, () => guess("203.0.113.7")));
    const statuses = responses.map(({ status }) => status);
    expect(new Set(statuses)).toEqual(new Set([401, 429]));
    expect(statuses.filter((status) => status === 401).length).toBeLessThan(30);
    expect((await guess("203.0.113.8")).status).toBe(401);
  });
});

/** Tests how a router reports its request counters to a replica when nothing scrapes it. */
import { afterEach, expect, test, vi } from "vitest";
import { countRequest, reportSoon } from "../../src/router/http-metrics.ts";
import { type Series, Totals } from "../../src/telemetry/totals.ts";

afterEach(() => void vi.useRealTimers());

test("batches many requests into one report, and includes undelivered counts in the next", async () => {
  vi.useFakeTimers();
  const stored = new Totals();
  let reports = 0;
  const deliver = async (added: readonly Series[]) =>
    ++reports === 1 ? undefined : stored.addAll(added).series;
  for (const route of ["/events", "/events", "/events", "/replicas/:id/metrics"]) {
    for (let nth = 0; nth < 100; nth++) {
      countRequest("GET", route, 503, 1);
      void reportSoon(route, deliver);
    }
    await vi.runAllTimersAsync();
  }
  expect(reports).toBe(3);
  expect(stored.counts("requests")).toEqual([[300, { method: "GET", route: "/events", status: "503" }]]);
});

test("totals keep the 1,000 most recently updated series", () => {
  const totals = new Totals();
  for (let nth = 0; nth < 3_000; nth++)
    totals.addAll([
      ["busy", {}, [1]],
      ["once", { circuit: `c${nth}` }, [1]],
    ]);
  expect([totals.series.length, totals.count("busy")]).toEqual([1_000, 3_000]);
});

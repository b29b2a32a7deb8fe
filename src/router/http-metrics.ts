/**
 * Router metrics for HTTP requests and proof verification. A deployment has many short-lived isolates, so
 * each one flushes its counts to a replica. Summing over the replicas gives the total for all routers.
 */

import { sleep } from "../runtime/timers.ts";
import { Histogram } from "../telemetry/histogram.ts";
import { family, histograms, type Labels } from "../telemetry/prometheus.ts";
import { type Series, Totals } from "../telemetry/totals.ts";
import { isRecent } from "./util/recent.ts";

/**
 * How long to buffer counts before flushing them. This is well within the 30 s that the platform lets a
 * request run after responding.
 */
const REPORT_AFTER_MS = 10_000;

/** Sends counts to a replica. Returns that replica's new totals, or undefined if delivery failed. */
type Deliver = (added: readonly Series[]) => Promise<readonly Series[] | undefined>;

/**
 * The counts since the last {@link collect}. They are kept separately, because counting a request must be
 * cheap.
 */
const fresh = new Map<
  string,
  { readonly name: string; readonly labels: Labels; readonly times: Histogram }
>();
const isolateTotals = new Totals();
let unreported = new Totals();
let scheduledAt = 0;

function count(name: string, labels: Labels, durationMs: number): void {
  const key = JSON.stringify(labels);
  const known = fresh.get(key) ?? { name, labels, times: new Histogram() };
  fresh.set(key, known);
  known.times.observe(durationMs);
}

/** Records one request. `route` is the path pattern, or `-` if no route matched. */
export function countRequest(given: string, route: string, status: number, durationMs: number): void {
  // Clients can send any string as the method, so drop it for unmatched requests to bound label cardinality.
  const method = route === "-" ? "-" : given;
  count("durations", { method, route, status: String(status) }, durationMs);
}

export function countVerification(circuit: string, valid: boolean, durationMs: number): void {
  count("verifications", { circuit, valid: String(valid) }, durationMs);
}

/** Records a zkVM proof of the wrong program, version or mode. */
export function countWrongProver(circuit: string): void {
  for (const totals of [isolateTotals, unreported]) totals.addAll([["wrong_provers", { circuit }, [1]]]);
}

/**
 * Whether a route is a metrics scrape. We don't flush those counts, because every scrape would make an idle
 * group write a row.
 */
function isScrape(route = ""): boolean {
  return route.endsWith("/metrics");
}

function collect(): void {
  for (const { name, labels, times } of fresh.values()) {
    const { status, ...others } = labels;
    const series: Series[] = [[name, others, times.values]];
    if (status !== undefined) series.push(["requests", labels, [times.count]]);
    isolateTotals.addAll(series);
    if (!isScrape(labels.route)) unreported.addAll(series);
  }
  fresh.clear();
}

async function report(deliver: Deliver): ReturnType<Deliver> {
  collect();
  const { series } = unreported;
  unreported = new Totals();
  const totals = await deliver(series);
  if (totals === undefined) unreported.addAll(series);
  return totals;
}

/**
 * Schedules a flush after a request to `route`. Returns a promise that the request must stay alive for, or
 * undefined if no new flush is needed.
 */
export function reportSoon(route: string, deliver: Deliver): Promise<unknown> | undefined {
  if (isRecent(scheduledAt, REPORT_AFTER_MS) || isScrape(route)) return undefined;
  scheduledAt = Date.now();
  return sleep(REPORT_AFTER_MS).then(() =>
    report(async (added) => (added.length === 0 ? [] : deliver(added))),
  );
}

/** Flushes this isolate's counts to a replica, and renders that replica's share of the router metrics. */
export async function reportedMetrics(deliver: Deliver): Promise<string> {
  return textOf(new Totals(await report(deliver)));
}

export function isolateMetrics(): string {
  collect();
  return textOf(isolateTotals);
}

function textOf(totals: Totals): string {
  return [
    family("http_requests_total", "counter", "HTTP requests handled.", totals.counts("requests")),
    histograms(
      "http_request_duration_seconds",
      "Time from the request to the response, including long polls.",
      totals.histograms("durations"),
    ),
    histograms(
      "troika_verification_seconds",
      "Time to verify a proof, including waiting for other verifications. Underreported on Cloudflare, where the clock doesn't advance during computation.",
      totals.histograms("verifications"),
    ),
    family(
      "troika_wrong_prover_proofs_total",
      "counter",
      "Proofs for tasks whose zkVM prover had the wrong program, version or mode, whether the cluster or the pool noticed. A zkVM proof that fails the pairing check counts if it is its task's first rejected proof.",
      totals.counts("wrong_provers"),
    ),
  ].join("");
}

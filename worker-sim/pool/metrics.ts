/** Collects and serves a pool's Prometheus metrics: resource usage, lease outcomes and proving times. */
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { Histogram } from "../../src/telemetry/histogram.ts";
import { family, histograms } from "../../src/telemetry/prometheus.ts";
import { installedMemory } from "../machine/admission-control.ts";
import { memoryOfCommands } from "../subprocess/memory-meter.ts";

/**
 * How a lease can finish: its proof was accepted (`taken`) or rejected (`refused`), the prover `failed`, or
 * the lease was released (`returned`).
 */
export const outcomes = ["taken", "refused", "failed", "returned"] as const;
export type Outcome = (typeof outcomes)[number];

/** The buckets of the proving time histogram, from 100 ms to 15 minutes. */
const PROVING_BOUNDS_MS = [100, 250, 500, 1_000, 2_500, 5_000, 10_000, 30_000, 60_000, 300_000, 900_000];

export class PoolMetrics {
  readonly #ended = new Map<Outcome, number>(outcomes.map((outcome) => [outcome, 0]));
  readonly #proving = new Map<string, Histogram>();
  #proverFaults = 0;
  #keySwitches = 0;

  ended(outcome: Outcome): void {
    this.#ended.set(outcome, this.count(outcome) + 1);
  }

  count(outcome: Outcome): number {
    return this.#ended.get(outcome) ?? 0;
  }

  proverFailed(): void {
    this.#proverFaults++;
  }

  keySwitched(): void {
    this.#keySwitches++;
  }

  proved(circuit: string, durationMs: number): void {
    this.#proving.getOrInsertComputed(circuit, () => new Histogram(PROVING_BOUNDS_MS)).observe(durationMs);
  }

  async render(pool: { readonly held: number; readonly slots: number }): Promise<string> {
    const commandsBytes = await memoryOfCommands();
    const { rss } = process.memoryUsage();
    const { user, system } = process.cpuUsage();
    return [
      family(
        "process_resident_memory_bytes",
        "gauge",
        "Resident memory of the process, including its threads.",
        [[rss]],
      ),
      family("process_cpu_seconds_total", "counter", "CPU time used by the process across all cores.", [
        [(user + system) / 1e6],
      ]),
      family("process_start_time_seconds", "gauge", "When the process started, as a Unix timestamp.", [
        [Math.round(Date.now() / 1_000 - process.uptime())],
      ]),
      family("troika_pool_memory_bytes", "gauge", "Memory used by the process and, on Linux, its commands.", [
        [rss + commandsBytes],
      ]),
      family("troika_pool_memory_limit_bytes", "gauge", "The machine's total memory, or the cgroup limit.", [
        [installedMemory()],
      ]),
      family("troika_pool_slots", "gauge", "Maximum number of leases that the pool can hold.", [
        [pool.slots],
      ]),
      family("troika_pool_leases", "gauge", "Leases that the pool holds.", [[pool.held]]),
      family(
        "troika_pool_leases_ended_total",
        "counter",
        "Finished leases by result.",
        Array.from(this.#ended, ([outcome, count]) => [count, { outcome }]),
      ),
      family(
        "troika_pool_prover_faults_total",
        "counter",
        "Proofs that fell back to snarkjs, or from IFMA to WebAssembly, after a fault in the built-in prover.",
        [[this.#proverFaults]],
      ),
      family(
        "troika_pool_key_switches_total",
        "counter",
        "Times that a frequently used Groth16 key switched to derived points, which make its proofs faster.",
        [[this.#keySwitches]],
      ),
      histograms(
        "troika_pool_proving_seconds",
        "Time that a thread spent on a proof.",
        Array.from(this.#proving, ([circuit, histogram]) => [{ circuit }, histogram]),
      ),
    ].join("");
  }
}

/** Explains how to fix an error from {@link serveMetrics}. */
export function metricsAdvice(error: unknown): string {
  const { code } = error as NodeJS.ErrnoException;
  if (code === "EADDRINUSE")
    return "The port is already in use, so choose another with --metrics-port or METRICS_PORT";
  if (code === "EACCES")
    return "This user can't listen on the port, so set --metrics-port or METRICS_PORT to 1024 or higher";
  return "Check that --metrics-host or METRICS_HOST is one of this machine's addresses, without a scheme or port";
}

/** Serves `GET /metrics` and `GET /readyz`. Port 0 chooses a free port. Rejects if the port is in use. */
export async function serveMetrics(
  { port, host }: { readonly port: number; readonly host: string | undefined },
  render: () => Promise<string>,
  isReady: () => boolean,
): Promise<number> {
  const server: Server = createServer((request, response) => {
    const path = request.method === "GET" ? request.url?.split("?")[0] : undefined;
    if (path === "/metrics")
      render().then(
        (text) =>
          response.writeHead(200, { "content-type": "text/plain; version=0.0.4; charset=utf-8" }).end(text),
        (error: unknown) => response.writeHead(500).end(String(error)),
      );
    else if (path !== "/readyz") response.writeHead(404).end();
    else if (isReady()) response.end("ready\n");
    else response.writeHead(503).end("the cluster didn't accept any of this pool's circuits: see its log\n");
  });
  await new Promise<void>((resolve, reject) => {
    server.once("error", reject);
    server.listen({ port, host }, resolve);
  });
  // The server does not keep the process alive.
  server.unref();
  return (server.address() as AddressInfo).port;
}

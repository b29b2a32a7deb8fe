/**
 * Compares 100 single PUTs in flight with two batches of 50, using random IDs. Each topology keeps one cluster for all
 * rounds. In the "expiring" rounds, operations live for a second, so one expires for each insertion. It needs Linux.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { drive, type Http, httpTo, type Send } from "../../test/support/generator.ts";
import { startTroika } from "../../test/support/troika.ts";
import type { Bench, Figure, Section } from "../figure.ts";
import { type Served, serveHosts } from "../served-hosts.ts";
import { cpuMs } from "../vitals.ts";
import { putOperation, putOperations, submitNoop } from "../workloads.ts";

const IN_FLIGHT = 100;
const BATCH = 50;
const EXPIRED = 40_000;
const BURST_TASKS = 128;

interface Workload {
  readonly size: number;
  readonly send: (http: Http) => Send;
}

const WORKLOADS: Readonly<Record<string, Workload>> = {
  PUTs: { size: 1, send: (http) => putOperation(http, () => crypto.randomUUID()) },
  batches: { size: BATCH, send: (http) => putOperations(http, BATCH) },
  "expiring batches": { size: BATCH, send: (http) => putOperations(http, BATCH, () => 1_000) },
};

async function inOneProcess(): Promise<Served> {
  const { url, pid, close } = await startTroika();
  return { url, cpuMs: () => cpuMs(pid), close };
}

async function measure(served: Served, { size, send }: Workload, seconds: number) {
  const connections = IN_FLIGHT / size;
  const http = httpTo(served.url, connections, served.token);
  try {
    // This opens the connections, and lets the first operations reach their expiry.
    await drive(send(http), { connections, seconds: 1.5, warmup_seconds: 0 });
    const before = served.cpuMs();
    const { per_second, p99_ms, count } = await drive(send(http), {
      connections,
      seconds,
      warmup_seconds: 0,
    });
    return { rate: size * per_second, p99_ms, cpu_us: (1e3 * (served.cpuMs() - before)) / (size * count) };
  } finally {
    await http.close();
  }
}

function topology(name: string, start: () => Promise<Served>): Section {
  return {
    name,
    async run({ rounds, seconds, keep }) {
      const served = await keep(start());
      const figures = new Map<string, Figure>();
      function add(what: string, unit: string, better: Figure["better"], sample: number): void {
        const samples = [...(figures.get(what)?.samples ?? []), sample];
        figures.set(what, { name: `${name}: ${what}`, unit, better, samples });
      }
      for (let round = 0; round < rounds; round++) {
        let single: Awaited<ReturnType<typeof measure>> | undefined;
        for (const [what, workload] of Object.entries(WORKLOADS)) {
          const measured = await measure(served, workload, seconds / 2);
          add(what, "/s", "higher", measured.rate);
          add(`${what}, p99`, "ms", "lower", measured.p99_ms);
          add(`${what}, CPU time of the leader's process`, "µs each", "lower", measured.cpu_us);
          single ??= measured;
          if (measured === single) continue;
          add(`${what}, rate to PUTs`, "times", "higher", measured.rate / single.rate);
          add(`${what}, CPU time to PUTs`, "times", "lower", measured.cpu_us / single.cpu_us);
        }
      }
      return [...figures.values()];
    },
  };
}

/** Lets operations expire on an idle server, and returns its longest pause while a burst of tasks wakes it up. */
async function longestPause(served: Served, fillMs: number): Promise<number> {
  const [http, probe] = [httpTo(served.url, BURST_TASKS, served.token), httpTo(served.url, 1)];
  const expiry = Date.now() + fillMs;
  const fill = putOperations(http, 500, () => expiry - Date.now());
  for (let sent = 0; sent < EXPIRED; sent += 500) await fill(0);
  await sleep(expiry - Date.now() + 500);
  // Open the connections first, because 128 TLS handshakes are a pause of their own.
  await Promise.all(Array.from({ length: BURST_TASKS }, () => http.get("/livez")));
  await probe.get("/livez");
  const burst = Promise.all(Array.from({ length: BURST_TASKS }, () => submitNoop(http)(0)));
  let longest = 0;
  for (const until = performance.now() + 5_000; performance.now() < until; await sleep(2)) {
    const sent = performance.now();
    await probe.get("/livez");
    longest = Math.max(longest, performance.now() - sent);
  }
  await burst;
  await Promise.all([http.close(), probe.close()]);
  return longest;
}

async function pauses({ rounds, keep }: Bench): Promise<readonly Figure[]> {
  const served = await keep(serveHosts(1));
  const samples: number[] = [];
  for (let round = 0; round < rounds; round++) samples.push(await longestPause(served, 12_000));
  const name = `longest pause: ${BURST_TASKS} tasks after ${EXPIRED} operations have expired`;
  return [{ name, unit: "ms", better: "lower", samples }];
}

export const operationBatches: readonly Section[] = [
  topology("batches-server", () => serveHosts(1)),
  topology("batches-hosts", () => serveHosts(3)),
  topology("batches-one-process", inOneProcess),
  { name: "expiry-pause", run: pauses },
];

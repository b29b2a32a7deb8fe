/**
 * Benchmarks for costs that must not grow with the number of workers or event streams. Each figure is the
 * ratio between a heavy and a light load on the same version.
 */
import { once } from "node:events";
import { burst, httpTo } from "../../test/support/generator.ts";
import { fetchVkHash } from "../sections/task-lifecycle.ts";
import { cpuMs } from "../vitals.ts";
import { runLifecycles, submitBatch } from "../workloads.ts";
import type { Reading, Row, Started } from "./rows.ts";

const bootId = "boot";

function ratio(name: string, amount: number, per: number): readonly Reading[] {
  return [{ name, unit: "times", better: "lower", amount, per }];
}

/**
 * Registers `count` workers that each hold a lease and a WebSocket while more tasks are queued. The returned
 * `measure` function reports the CPU time per heartbeat.
 */
async function busyWorkers(cluster: Started, count: number) {
  const http = httpTo(cluster.url, 8);
  const circuits = [{ name: "noop", vk_hash: await fetchVkHash(cluster.url) }];
  await submitBatch(http, count + 10)(0);
  const workers: {
    readonly path: string;
    readonly leases: readonly object[];
    readonly socket: { close(): void };
  }[] = [];
  for (let nth = 0; nth < count; nth++) {
    const path = `/api/v1/workers/w${nth}`;
    await http.post("/api/v1/workers", {
      worker_id: `w${nth}`,
      boot_id: bootId,
      max_concurrent_tasks: 1,
      circuits,
    });
    const socket = new WebSocket(`${cluster.url.replace("http", "ws")}${path}/hints?boot_id=${bootId}`);
    await once(socket, "open");
    const pulled = await http.post<{ readonly leases: readonly { readonly lease_id: string }[] }>(
      `${path}/pull`,
      { boot_id: bootId, max: 1 },
    );
    const leases = pulled.leases.map(({ lease_id }) => ({ lease_id }));
    await http.post(`${path}/heartbeat`, { boot_id: bootId, leases });
    // Each worker received a hint while its lease was being granted. Half of them respond by pulling again.
    if (nth % 2 === 0) await http.post(`${path}/pull`, { boot_id: bootId, max: 1 });
    workers.push({ path, socket, leases });
  }
  let turn = 0;
  const beat = async (): Promise<void> => {
    const { path, leases } = workers[turn++ % count] ?? {};
    await http.post(`${path}/heartbeat`, { boot_id: bootId, leases });
  };
  return {
    async measure(): Promise<number> {
      const before = cpuMs(cluster.pid);
      const sent = await burst(beat, { connections: 1, seconds: 1 });
      return (cpuMs(cluster.pid) - before) / sent.count;
    },
    async close(): Promise<void> {
      for (const { socket } of workers) socket.close();
      await http.close();
      await cluster.close();
    },
  };
}

const heartbeat: Row = {
  name: "heartbeat",
  times: 1,
  warmups: 1,
  lasting: true,
  async open(start) {
    const variables = { LEASE_MS: "120000" };
    const [few, many] = [
      await busyWorkers(await start(variables), 5),
      await busyWorkers(await start(variables), 490),
    ];
    return {
      measure: async () =>
        ratio("a heartbeat with 490 busy workers, to that with 5", await many.measure(), await few.measure()),
      close: async () => void (await Promise.all([few.close(), many.close()])),
    };
  },
};

async function openStreams(url: string, count: number, signal: AbortSignal): Promise<void> {
  for (let nth = 0; nth < count; nth++) {
    const headers = { accept: "text/event-stream" };
    const response = await fetch(`${url}/events?include=system&after=latest`, { headers, signal });
    if (!response.ok) throw new Error(`no stream: ${await response.text()}`);
    response.body?.pipeTo(new WritableStream()).catch(() => undefined);
  }
}

const streams: Row = {
  name: "streams",
  times: 1,
  warmups: 1,
  lasting: true,
  async open(start) {
    const [quiet, watched] = [await start(), await start()];
    const closed = new AbortController();
    await openStreams(watched.url, 50, closed.signal);
    const vkHash = await fetchVkHash(quiet.url);
    async function completionMs(cluster: Started): Promise<number> {
      const http = httpTo(cluster.url, 4);
      const before = cpuMs(cluster.pid);
      const options = {
        provers: 1,
        slots: 1,
        batch: 20,
        queue: 20,
        seconds: 1,
        warmup_seconds: 0,
        vk_hash: vkHash,
      };
      const { lives } = await runLifecycles(http, options);
      await http.close();
      return (cpuMs(cluster.pid) - before) / lives;
    }
    return {
      measure: async () =>
        ratio(
          "a completion with 50 event streams, to that with none",
          await completionMs(watched),
          await completionMs(quiet),
        ),
      async close() {
        closed.abort();
        await Promise.all([quiet.close(), watched.close()]);
      },
    };
  },
};

export const COST_ROWS: readonly Row[] = [heartbeat, streams];

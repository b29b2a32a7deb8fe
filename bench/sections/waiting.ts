/**
 * How much waiting pulls slow down writes: the median time of a submission on one connection while a hundred pulls
 * wait, compared with the same group without them. The backlog contains no task that these pulls could receive.
 */

import { type Http, httpTo } from "../../test/support/generator.ts";
import { measureAt, startTroika } from "../../test/support/troika.ts";
import type { Bench, Section } from "../figure.ts";
import { submitBatch, submitNoop } from "../workloads.ts";

const PULLS = 100;
const LEASES = 1_000;
/** Tasks that one pull is given at most. */
const GRANT_MAX = 500;
const BACKLOG = 3_000;
const BATCH = 500;
/** Long enough that workers need no heartbeats during the measurement. */
const LEASE_MS = "600000";
const WAIT_S = 3;

interface Pulled {
  readonly leases: readonly { readonly lease_id: string }[];
}

async function register(http: Http, worker_id: string, slots: number, circuit: string): Promise<void> {
  const { vk_hash } = await http.get<{ readonly vk_hash: string }>(`/api/v1/circuits/${circuit}`);
  const circuits = [{ name: circuit, vk_hash }];
  await http.post("/api/v1/workers", { worker_id, boot_id: "b", max_concurrent_tasks: slots, circuits });
}

/** A worker that works on so many tasks that it has no free slot. */
async function fullWorker(http: Http, worker_id: string, slots: number): Promise<void> {
  await register(http, worker_id, slots, "noop");
  const listed: { readonly lease_id: string }[] = [];
  while (listed.length < slots) {
    const request = { boot_id: "b", max: Math.min(GRANT_MAX, slots - listed.length) };
    const { leases } = await http.post<Pulled>(`/api/v1/workers/${worker_id}/pull`, request);
    listed.push(...leases.map(({ lease_id }) => ({ lease_id })));
  }
  await http.post(`/api/v1/workers/${worker_id}/heartbeat`, { boot_id: "b", leases: listed });
}

/** Pulls that wait, each followed by the next, until the returned function is called and the last ones have ended. */
function keepPulling(url: string, worker_ids: readonly string[]): () => Promise<void> {
  let going = true;
  const http = httpTo(url, worker_ids.length);
  const pulling = worker_ids.map(async (worker_id) => {
    while (going) {
      const answer = await http.post(`/api/v1/workers/${worker_id}/pull`, { boot_id: "b", wait: WAIT_S });
      if (answer !== undefined) throw new Error(`${worker_id} was given a task that it cannot take`);
    }
  });
  return async () => {
    going = false;
    await Promise.all(pulling);
    await http.close();
  };
}

/** @param workers makes them, and gives the worker of each pull */
async function waiting(bench: Bench, what: string, workers: (http: Http) => Promise<readonly string[]>) {
  const { url } = await bench.keep(startTroika({ LEASE_MS }));
  const http = await bench.keep(Promise.resolve(httpTo(url, 4)));
  const submit = submitBatch(http, BATCH);
  for (let count = 0; count < BACKLOG; count += BATCH) await submit(0);
  const pulls = await workers(http);
  const load = { connections: 1, seconds: bench.seconds };
  const samples: number[] = [];
  for (let round = 0; round < bench.rounds; round++) {
    const without = await measureAt(url, submitNoop, load);
    const stop = keepPulling(url, pulls);
    const beside = await measureAt(url, submitNoop, load);
    await stop();
    bench.note(
      `${what}: ${without.p50_ms.toFixed(1)} ms without them, ${beside.p50_ms.toFixed(1)} ms beside them`,
    );
    samples.push(beside.p50_ms / without.p50_ms);
  }
  return {
    name: `p50 of a write beside ${what}`,
    unit: "x",
    better: "lower",
    must: 2,
    goal: 1,
    samples,
  } as const;
}

export const waitingPulls: Section = {
  name: "waiting",
  run: async (bench) => [
    await waiting(bench, `${PULLS} waiting pulls of a worker with ${LEASES} leases`, async (http) => {
      await fullWorker(http, "full", LEASES);
      return Array.from({ length: PULLS }, () => "full");
    }),
    await waiting(bench, `${PULLS} waiting pulls of as many workers for another circuit`, async (http) => {
      const names = Array.from({ length: PULLS }, (_, nth) => `other-${nth}`);
      for (const name of names) await register(http, name, 1, "merkle");
      return names;
    }),
  ],
};

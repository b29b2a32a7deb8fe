/**
 * Measures how long real pools and a real cluster take to drain a backlog, relative to the theoretical
 * minimum. The provers just sleep, and downloads and uploads are deliberately slow.
 *
 * The same work also runs on the last release, which comes from git or from the directory in
 * `RELEASE_CHECKOUT`. `--quick` skips that comparison. `FLEET_CASES=keys,many` selects cases, and
 * `FLEET_RUNS` sets how many times each one runs.
 */
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import { eventually, ready, startCluster } from "../../test/cluster/harness.ts";
import { longRunningScript, openPoolHarness, script } from "../../test/real-fleet/pool-harness.ts";
import type { Figure, Section } from "../figure.ts";
import { checkOutRelease } from "../last-release.ts";
import { measureUrgent, URGENT_TITLE } from "./fleet-urgent.ts";

interface Case {
  readonly name: string;
  readonly target: number;
  readonly tasks: number;
  readonly proof_ms: number;
  readonly download_ms?: number;
  readonly upload_ms?: number;
  /** The time to load a key. If set, the provers are long-running programs that are reused between proofs. */
  readonly load_ms?: number;
  readonly circuits?: number;
  /** The number of workers. Each has one GPU and proves all circuits. */
  readonly workers?: number;
}

const CASES: readonly Case[] = [
  { name: "downloads", target: 1.08, tasks: 6, proof_ms: 2_000, download_ms: 1_500 },
  { name: "uploads", target: 1.08, tasks: 6, proof_ms: 2_000, upload_ms: 1_500 },
  { name: "short", target: 1.08, tasks: 80, proof_ms: 100, load_ms: 0 },
  { name: "keys", target: 1.08, tasks: 20, proof_ms: 200, load_ms: 2_000, circuits: 2 },
  { name: "many", target: 1.15, tasks: 100, proof_ms: 2_000, load_ms: 4_000, circuits: 5, workers: 20 },
];

/**
 * Returns the minimum possible time for a case. The first download and the last upload can't overlap with
 * proving. Every worker must load at least one key, and every key must be loaded at least once.
 */
function lowerBound(work: Case): number {
  const { tasks, proof_ms, download_ms = 0, upload_ms = 0, load_ms = 0, circuits = 1, workers = 1 } = work;
  return download_ms + (tasks * proof_ms + Math.max(circuits, workers) * load_ms) / workers + upload_ms;
}

function titleOf({ tasks, proof_ms, download_ms, upload_ms, load_ms, circuits, workers }: Case): string {
  return [
    `${tasks} × ${proof_ms / 1_000} s`,
    download_ms && `${download_ms / 1_000} s down`,
    upload_ms && `${upload_ms / 1_000} s up`,
    load_ms && `${circuits} keys of ${load_ms / 1_000} s`,
    workers && `${workers} workers`,
  ]
    .filter(Boolean)
    .join(", ");
}

async function isIdle(): Promise<boolean> {
  const before = process.cpuUsage();
  await sleep(500);
  const { user, system } = process.cpuUsage(before);
  return user + system < 100_000;
}

async function measure(work: Case, url: string, checkout?: URL): Promise<{ ms: number; loads: number }> {
  const { tasks, proof_ms, download_ms, upload_ms = 0, load_ms, circuits = 1, workers = 1 } = work;
  const shop = await openPoolHarness(url, checkout);
  try {
    shop.bucket.answer = (path, response) =>
      Boolean(setTimeout(() => response.end(shop.bucket.files.get(path)), download_ms));
    const slowly: typeof fetch = async (input, init) => {
      if (init?.method === "PUT" && upload_ms > 0) await sleep(upload_ms);
      return fetch(input, init);
    };
    const names = await Promise.all(Array.from({ length: circuits }, shop.circuit));
    // Make each result unique, because the upload is skipped if the cluster already has the same content.
    const prove = `sleep ${proof_ms / 1_000}; echo "$0$output" >`;
    const pools = await Promise.all(
      Array.from({ length: workers }, () => {
        const on = { gpus: [`GPU-${randomUUID()}`] };
        const entry =
          load_ms === undefined
            ? script(`${prove} "$0"`, on)
            : longRunningScript(
                `echo >> ~/loads; sleep ${load_ms / 1_000}`,
                `${prove} "$output"; echo {}`,
                on,
              );
        return shop.pool(Object.fromEntries(names.map((name) => [name, entry])), { fetch: slowly });
      }),
    );
    await eventually(
      "all workers are there",
      async () => {
        const { items } = await shop.client.workers.list({ circuit: names[0] ?? "" });
        return items.filter((worker) => worker.circuits.length === circuits).length === workers;
      },
      120_000,
    );
    const items = Array.from({ length: tasks }, (_, n) => ({
      circuit: names[n % circuits] ?? "",
      input: { n: randomUUID() },
      ...(download_ms !== undefined && { files: { trace: shop.file() } }),
    }));
    // Wait for the pools' threads to finish starting. Then submit one batch, so that all circuits' tasks
    // arrive together.
    await eventually("this process is idle", isIdle, 60_000);
    const start = Date.now();
    const submitted = await shop.client.tasks.batch(items);
    const taskIds = submitted.items.flatMap((item) => ("task_id" in item ? item.task_id : []));
    if (taskIds.length < tasks) throw new Error(`tasks were refused: ${JSON.stringify(submitted)}`);
    // Wait for the last task first, so that our polling doesn't compete with the pools' requests.
    let end = start;
    for (const taskId of taskIds.toReversed()) {
      const { status, error, completed_at = "" } = await shop.ended(taskId);
      if (status !== "completed") throw new Error(`task ${taskId} is ${status}: ${error}`);
      end = Math.max(end, Date.parse(completed_at));
    }
    return { ms: end - start, loads: pools.flatMap((pool) => pool.lines("loads")).length };
  } finally {
    await shop.close();
  }
}

export const fleet: Section = {
  name: "fleet",
  async run(bench) {
    const { RELEASE_CHECKOUT: directory, FLEET_CASES: only, FLEET_RUNS: runs = "1" } = process.env;
    const start = async (from?: URL) => {
      const cluster = await startCluster({ variables: { PROFILE: "balanced" } }, from);
      await bench.keep(Promise.resolve({ close: cluster.stop }));
      await ready(cluster);
      return cluster.url;
    };
    const versions: { readonly label: string; readonly url: string; readonly checkout?: URL }[] = [
      { label: "", url: await start() },
    ];
    if (!bench.quick) {
      const entry = directory
        ? pathToFileURL(`${directory}/src/worker.ts`)
        : (await checkOutRelease(bench.note)).entry;
      const label = `: ${directory || "last release"}`;
      versions.push({ label, url: await start(entry), checkout: new URL("..", entry) });
    }
    const figures: Figure[] = [];
    const isChosen = (name: string): boolean => only?.split(",").includes(name) ?? true;
    for (const work of CASES.filter(({ name }) => isChosen(name))) {
      const bound = lowerBound(work);
      const turns = versions.map((version) => ({ ...version, samples: [] as number[] }));
      // Alternate between the versions, because the machine's speed drifts.
      for (let run = 0; run < Number(runs); run++) {
        for (const { label, url, checkout, samples } of turns) {
          const { ms, loads } = await measure(work, url, checkout);
          bench.note(
            `${work.name}${label}: ${ms} ms, at least ${bound} ms${work.load_ms ? `; ${loads} loads` : ""}`,
          );
          samples.push(ms / bound);
        }
      }
      for (const { label, checkout, samples } of turns) {
        figures.push({
          name: `backlog of ${titleOf(work)}${label}`,
          unit: "× bound",
          better: "lower",
          ...(checkout === undefined && { must: work.target }),
          samples,
        });
      }
    }
    for (const { label, url, checkout } of isChosen("urgent") ? versions : []) {
      const samples: number[] = [];
      while (samples.length < Number(runs)) {
        const { slots, waits_ms, ms } = await measureUrgent(url, checkout);
        bench.note(
          `urgent${label}: slots ${slots.join(" ")}; waits ${waits_ms.join(" ")} ms; all in ${ms} ms`,
        );
        samples.push(Math.max(...slots));
      }
      const must = checkout === undefined && { must: 2 };
      figures.push({ name: URGENT_TITLE + label, unit: "free slot", better: "lower", ...must, samples });
    }
    return figures;
  },
};

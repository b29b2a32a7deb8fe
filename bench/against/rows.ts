/**
 * The measurements that are compared between two versions. Each version runs on its own clusters and is
 * measured over HTTP.
 */

import { ClusterController, REPLICAS } from "../../test/support/cluster-controller.ts";
import { burst, type Http, httpTo, type Send } from "../../test/support/generator.ts";
import type { Workerd } from "../../test/support/workerd.ts";
import type { Figure } from "../figure.ts";
import { checkpoint, fetchVkHash, rowsWritten } from "../sections/task-lifecycle.ts";
import { verifiedLoad, WORKERS } from "../verified.ts";
import { cpuMs } from "../vitals.ts";
import {
  appendEvent,
  firstWrite,
  LARGE_BACKLOG,
  putOperation,
  putOperations,
  runLifecycles,
  submitBatch,
  submitNoop,
} from "../workloads.ts";
import { stopLeaders } from "./failover.ts";
import { restart, submitWaiting } from "./start-up.ts";

/**
 * One measurement. The reported figure is the sum of `amount` divided by the sum of `per` over all readings.
 */
export interface Reading extends Pick<Figure, "name" | "unit" | "better"> {
  readonly amount: number;
  readonly per: number;
}

/** A version that is ready for repeated measurements. */
export interface Subject {
  measure(): Promise<readonly Reading[]>;
  close(): Promise<void>;
}

export interface Started extends Workerd {
  /** The checkout that the cluster was built from. Omitted for the current checkout. */
  readonly checkout?: URL;
}

export interface Row {
  readonly name: string;
  /** How many times each version is measured to produce one pair of values. */
  readonly times: number;
  /** The number of warm-up measurements per version, which are discarded. */
  readonly warmups?: number;
  /**
   * Reuses one subject per version for all pairs, because it is slow to set up. By default, each pair gets
   * fresh subjects.
   */
  readonly lasting?: true;
  /**
   * Sets up one version for measuring.
   *
   * @param measurements How many times it will be measured, excluding warm-ups.
   */
  open(
    start: (variables?: Readonly<Record<string, string>>) => Promise<Started>,
    measurements: number,
  ): Promise<Subject>;
}

/** Bursts are short so that both versions see about the same background load. */
const BURST_S = 0.25;
const WAITING_TASKS = 30_000;
/**
 * How long to wait for the replicas to be evicted from memory. The cluster becomes idle after five seconds,
 * and the platform evicts a Durable Object after ten seconds without events.
 */
const ASLEEP_MS = 25_000;

/**
 * Defines a benchmark that reports requests per second and workerd's CPU time per request. CPU time is less
 * sensitive to other programs on the machine.
 */
function load(
  name: string,
  title: string,
  connections: number,
  workload: (http: Http) => Send | Promise<Send>,
): Row {
  return {
    name,
    times: 10,
    warmups: 2,
    async open(start) {
      const cluster = await start(LARGE_BACKLOG);
      const http = httpTo(cluster.url, connections);
      const send = await workload(http);
      return {
        async measure() {
          const before = cpuMs(cluster.pid);
          const { count, seconds } = await burst(send, { connections, seconds: BURST_S });
          const ms = cpuMs(cluster.pid) - before;
          return [
            { name: title, unit: "/s", better: "higher", amount: count, per: seconds },
            { name: `${title}: CPU time`, unit: "ms", better: "lower", amount: ms, per: count },
          ];
        },
        async close() {
          await http.close();
          await cluster.close();
        },
      };
    },
  };
}

/** A linearizable read of one task at a replica that has to ask the leader first. */
async function readAtFollower(http: Http): Promise<Send> {
  const { task_id } = await http.post<{ readonly task_id: string }>("/api/v1/tasks/noop", { data: "read" });
  const leader = await new ClusterController(http.url).leader();
  const follower = REPLICAS.find((name) => name !== leader);
  return async () => {
    await http.get(`/replicas/${follower}/api/v1/tasks/${task_id}`);
  };
}

const life: Row = {
  name: "life",
  times: 3,
  warmups: 1,
  async open(start) {
    const cluster = await start();
    const http = httpTo(cluster.url, 64);
    const vkHash = await fetchVkHash(cluster.url);
    const options = { provers: 4, slots: 12, vk_hash: vkHash, queue: 200, seconds: 0.5, warmup_seconds: 0 };
    return {
      async measure() {
        await checkpoint(http.url);
        const [rowsBefore, msBefore] = [await rowsWritten(http.url), cpuMs(cluster.pid)];
        const { lives, lives_seconds } = await runLifecycles(http, options);
        const ms = cpuMs(cluster.pid) - msBefore;
        await checkpoint(http.url);
        const rows = (await rowsWritten(http.url)) - rowsBefore;
        const name = "whole lives of tasks";
        return [
          { name, unit: "/s", better: "higher", amount: lives, per: lives_seconds },
          { name: `${name}: CPU time`, unit: "ms", better: "lower", amount: ms, per: lives },
          { name: "rows written per task", unit: "", better: "lower", amount: rows, per: lives },
        ];
      },
      async close() {
        await http.close();
        await cluster.close();
      },
    };
  },
};

const VERIFIED_TASKS = 200;

function verified(name: string, title: string, badEvery?: number): Row {
  return {
    name,
    times: 1,
    warmups: 1,
    lasting: true,
    async open(start) {
      const cluster = await start();
      const http = httpTo(cluster.url, 2 * WORKERS);
      const run = await verifiedLoad(http, badEvery);
      const valid = VERIFIED_TASKS - (badEvery === undefined ? 0 : VERIFIED_TASKS / badEvery);
      return {
        async measure() {
          const before = cpuMs(cluster.pid);
          const seconds = await run(VERIFIED_TASKS);
          const ms = cpuMs(cluster.pid) - before;
          return [
            { name: title, unit: "/s", better: "higher", amount: valid, per: seconds },
            { name: `${title}: CPU time`, unit: "ms", better: "lower", amount: ms, per: valid },
          ];
        },
        async close() {
          await http.close();
          await cluster.close();
        },
      };
    },
  };
}

const failover: Row = {
  name: "failover",
  times: 3,
  async open(start) {
    const cluster = await start();
    return {
      async measure() {
        const [amount = Number.NaN] = await stopLeaders(cluster.url, 1);
        return [
          { name: "leader stopped → next acknowledged write", unit: "ms", better: "lower", amount, per: 1 },
        ];
      },
      close: () => cluster.close(),
    };
  },
};

const startUp: Row = {
  name: "start-up",
  times: 2,
  lasting: true,
  async open(start) {
    const cluster = await start();
    await submitWaiting(cluster.url, WAITING_TASKS);
    return {
      async measure() {
        const { load_ms, first_write_ms } = await restart(cluster);
        const name = `start-up with ${WAITING_TASKS.toLocaleString("en")} waiting tasks`;
        return [
          { name, unit: "ms", better: "lower", amount: load_ms, per: 1 },
          {
            name: `${name}: to the first write`,
            unit: "ms",
            better: "lower",
            amount: first_write_ms,
            per: 1,
          },
        ];
      },
      close: () => cluster.close(),
    };
  },
};

/** Measures the CPU time from starting workerd to its first response, which needs no replica. */
const script: Row = {
  name: "script",
  times: 3,
  lasting: true,
  async open(start) {
    const cluster = await start();
    await cluster.kill();
    return {
      async measure() {
        await cluster.start();
        const amount = cpuMs(cluster.pid);
        await cluster.kill();
        return [
          { name: "loading the Worker's script: CPU time", unit: "ms", better: "lower", amount, per: 1 },
        ];
      },
      close: () => cluster.close(),
    };
  },
};

/**
 * Measures the first write to an idle cluster. Each measurement has its own cluster, so that we only have to
 * wait once for all of them to go idle.
 */
const wake: Row = {
  name: "wake",
  times: 1,
  lasting: true,
  async open(start, measurements) {
    const clusters: Workerd[] = [];
    while (clusters.length < measurements) {
      const cluster = await start();
      clusters.push(cluster);
      await firstWrite(cluster.url);
    }
    const idleAt = performance.now() + ASLEEP_MS;
    const idle = clusters.values();
    return {
      async measure() {
        await new Promise((resolve) => setTimeout(resolve, Math.max(0, idleAt - performance.now())));
        const { value: cluster } = idle.next();
        if (cluster === undefined) throw new Error(`only ${measurements} measurements were prepared`);
        const lines = cluster.logs.length;
        const amount = await firstWrite(cluster.url);
        if (cluster.logs.length === lines) throw new Error("no replica logged its start: none was idle");
        await cluster.close();
        return [{ name: "first write after an idle period", unit: "ms", better: "lower", amount, per: 1 }];
      },
      async close() {
        for (const cluster of idle) await cluster.close();
      },
    };
  },
};

export const ROWS: readonly Row[] = [
  verified("verified", "verified tasks"),
  verified("verified-bad", "verified tasks, one bad proof in ten", 10),
  load("single-1", "single submissions, 1 connection", 1, submitNoop),
  load("single-32", "single submissions, 32 connections", 32, submitNoop),
  load("single-128", "single submissions, 128 connections", 128, submitNoop),
  load("batch", "batches of 100 tasks, 4 connections", 4, (http) => submitBatch(http, 100)),
  life,
  load("operations", "operations, 32 connections", 32, putOperation),
  load("operation-batch", "batches of 50 operations, 2 connections", 2, (http) => putOperations(http, 50)),
  load("events", "events, 32 connections", 32, appendEvent),
  load("read", "linearizable reads at a follower, 32 connections", 32, readAtFollower),
  failover,
  startUp,
  script,
  wake,
];

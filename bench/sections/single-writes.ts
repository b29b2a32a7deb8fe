/**
 * Compares single submissions to Troika with a PostgreSQL queue, etcd puts and NATS publishes, using the same
 * load generator for each.
 */

import { drive, type Measured } from "../../test/support/generator.ts";
import { measure, measureAt, startTroika } from "../../test/support/troika.ts";
import type { Bench, Figure, Section } from "../figure.ts";
import { startEtcd } from "../peers/etcd.ts";
import { startNats } from "../peers/nats.ts";
import { startQueue } from "../peers/queue.ts";
import { LARGE_BACKLOG, publish, putOne, putOneByGrpc, submitNoop } from "../workloads.ts";

interface ComparisonOptions {
  readonly connections: number;
  readonly what: string;
  readonly figure: (measured: Measured) => number;
  readonly unit: string;
  readonly better: Figure["better"];
}

const NAMES: Readonly<Record<string, string>> = { grpc: "etcd by gRPC", queue: "queue in PostgreSQL" };

async function compareSystems(bench: Bench, { connections, what, figure, unit, better }: ComparisonOptions) {
  const troika = await bench.keep(startTroika(LARGE_BACKLOG));
  const etcd = await bench.keep(startEtcd());
  const nats = await bench.keep(startNats());
  const queue = await bench.keep(startQueue());
  const load = { connections, seconds: bench.seconds };
  const grpc = etcd.grpc();
  const clients = await bench.keep(nats.clients(Math.min(connections, 8)));
  const samples = { troika: [], etcd: [], grpc: [], nats: [], queue: [] } as Record<string, number[]>;
  const ratios: number[] = [];
  for (let round = 0; round < bench.rounds; round++) {
    const ours = figure(await measureAt(troika.url, submitNoop, load));
    const theirs = figure(await measure(etcd.http(connections), putOne, load));
    samples.troika?.push(ours);
    samples.etcd?.push(theirs);
    samples.grpc?.push(figure(await drive(putOneByGrpc(grpc), load)));
    samples.nats?.push(figure(await drive(publish(clients.streams), load)));
    samples.queue?.push(figure(await measureAt(queue.url, submitNoop, load)));
    ratios.push(ours / theirs);
  }
  grpc.close();
  return [
    ...Object.entries(samples).map(([system, of]) => ({
      name: `${what}: ${NAMES[system] ?? system}`,
      unit,
      better,
      samples: of,
    })),
    { name: `${what}, against etcd`, unit: "x", better, samples: ratios },
  ];
}

export const single: Section = {
  name: "single",
  run: (bench) =>
    compareSystems(bench, {
      connections: 128,
      what: "single submissions, 128 connections",
      figure: ({ per_second }) => per_second,
      unit: "/s",
      better: "higher",
    }),
};

export const latency: Section = {
  name: "latency",
  run: (bench) =>
    compareSystems(bench, {
      connections: 1,
      what: "one connection, p50",
      figure: ({ p50_ms }) => p50_ms,
      unit: "ms",
      better: "lower",
    }),
};

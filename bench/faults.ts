/**
 * Injects failures at random times under a steady, mixed load. It measures the time from each failure to the
 * next acknowledged write, and fails if it finds any of these violations:
 *
 * - An event with an idempotency key is lost, duplicated or reordered, or a stream has a gap.
 * - An operation takes effect twice or never.
 * - A submission creates two tasks, or a task has two results or none.
 * - A read misses an acknowledged write.
 *
 *     node bench/faults.ts [--rounds 20] [--kinds stop,isolate,reset,kill] [--seconds 3600] [--no-proofs]
 *     node bench/faults.ts --hosts [--rounds 20] [--kinds kill,freeze,cut,lose] [--no-proofs]
 *
 * No new round starts after `--seconds`. With `--hosts`, each replica runs in its own process, and the
 * leader's process is the one that fails. `cut` disconnects it from the network, which requires root.
 *
 * In addition to the no-op tasks, a pool proves real Merkle paths. Traffic goes only to 127.0.0.1, and the
 * run exits automatically.
 */
import { parseArgs } from "node:util";
import { longestGap, REPLICAS, recovery } from "../test/support/cluster-controller.ts";
import { pause, READ_MS, TIMEOUT_MS, tryFetchJson } from "../test/support/load/clients.ts";
import { type Findings, startLoad } from "../test/support/load/load.ts";
import { oneProcess, threeProcesses } from "./failing-cluster.ts";
import { startRealProofs } from "./real-proofs.ts";

const WRITERS = 4;
const READERS = 3;
const WRITE_PAUSE_MS = 20;
const TASK_EVERY_MS = 1500;

const { values: flags } = parseArgs({
  options: {
    rounds: { type: "string", default: "20" },
    kinds: { type: "string" },
    hosts: { type: "boolean", default: false },
    seconds: { type: "string", default: "3600" },
    "no-proofs": { type: "boolean", default: false },
  },
});
const rounds = Number(flags.rounds);
/** No new round starts after this time. */
const until = performance.now() + Number(flags.seconds) * 1_000;

const cluster = await (flags.hosts ? threeProcesses() : oneProcess());
const { group } = cluster;
const { url } = group;
const kinds = flags.kinds?.split(",") ?? cluster.kinds;
const problems: string[] = [];

function formatTimes(times: readonly number[]): string {
  const sorted = times.toSorted((a, b) => a - b);
  const median = sorted[Math.floor(sorted.length / 2)];
  return `median ${median?.toFixed(0) ?? "-"} ms, max ${sorted.at(-1)?.toFixed(0) ?? "-"} ms`;
}

/** Returns how many milliseconds a recovered replica takes to catch up to the last acknowledged write. */
async function caughtUp(router: string, replica: string): Promise<number> {
  const since = performance.now();
  const last = load.acknowledged.at(-1);
  if (last === undefined) throw new Error("nothing was acknowledged");
  const url = `${router}/replicas/${replica}/events?after=${last.seq - 1}&limit=1&consistency=stale`;
  for (; performance.now() - since < TIMEOUT_MS; await pause(10)) {
    const response = await tryFetchJson(url, {}, READ_MS);
    if (response?.status === 200 && JSON.stringify(response.body).includes(`"${last.key}"`))
      return performance.now() - since;
  }
  throw new Error(`${replica} has not caught up within ${TIMEOUT_MS} ms`);
}

console.log(`cluster on workerd at ${url}; ${rounds} rounds of each of ${kinds.join(", ")}`);
await group.ready();
const proofs = flags["no-proofs"] ? undefined : startRealProofs(group.client, url, TASK_EVERY_MS);
const load = await startLoad({
  url,
  replicas: REPLICAS,
  routerOf: cluster.routerOf,
  name: "load",
  writers: WRITERS,
  readers: READERS,
  pause_ms: WRITE_PAUSE_MS,
});
const figures: Record<string, number[]> = {};
let found: Findings;
try {
  await pause(2000);
  for (const kind of kinds) {
    const times: number[] = [];
    const returns: number[] = [];
    const gaps: number[] = [];
    figures[kind] = times;
    for (let round = 0; round < rounds && performance.now() < until; round++) {
      await pause(300 * Math.random());
      const { since, replica, cure } = await cluster.fail(kind);
      times.push(await recovery(kind, since, load.acknowledged));
      await pause(300);
      const curedAt = performance.now();
      await cure();
      if (replica !== undefined) returns.push(await caughtUp(cluster.routerOf(replica), replica));
      await group.ready();
      await pause(400);
      gaps.push(longestGap(load.acknowledged, curedAt));
    }
    console.log(
      `${kind.padEnd(8)} rounds ${times.length}  next write ${formatTimes(times)}  caught up after its return ${formatTimes(returns)}  longest gap then ${formatTimes(gaps)}`,
    );
  }

  if (proofs) problems.push(...(await proofs.finish()));
  found = await load.stop();
} finally {
  await proofs?.close();
  await cluster.close();
}

console.log(`acknowledged: ${found.events} events, ${found.operations} operations, ${found.tasks} tasks`);
console.log(
  `${found.repeats} retries returned the original response; ${found.reads} reads and ${found.raced} operations on registers were checked`,
);
console.log(
  `streams and handlers: ${REPLICAS.length + 1} of each, resumed ${found.resumed} and ${found.handler_crashes} times of their own accord`,
);
console.log(
  `proved and verified: ${proofs?.submitted() ?? 0} tasks; answers that asked for another try ${JSON.stringify(found.again)}`,
);
problems.push(...found.broken);
console.log(`guarantee violations: ${problems.length}`);
for (const problem of problems.slice(0, 20)) console.log(`problem: ${problem}`);
const slow = ["stop", "isolate"].flatMap((kind) => figures[kind] ?? []).filter((ms) => ms >= 1000).length;
if (slow > 0) console.log(`${slow} rounds of stop or isolate took a second or more`);
process.exitCode = problems.length + slow > 0 ? 1 : 0;

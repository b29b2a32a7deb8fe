/**
 * Measures the CPU time per verified task on the leader's host in a three-host cluster. It compares sending
 * all workers to that host with spreading them over all hosts, as pools do. The workers deliver precomputed
 * proofs.
 *
 *     npx node bench/spread.ts
 */
import { type Http, httpTo } from "../test/support/generator.ts";
import { startHosts } from "../test/support/hosts.ts";
import { PRODUCT_TIMING } from "../test/support/timing.ts";
import { spread } from "../worker-sim/pool/connection/spread.ts";
import { median } from "./figure.ts";
import { verifiedLoad, WORKERS } from "./verified.ts";
import { cpuMs } from "./vitals.ts";

const TASKS = 400;
const ROUNDS = 5;

const cluster = await startHosts({ variables: PRODUCT_TIMING });
const https = new Map(Array.from(cluster.hosts.values(), ({ url }) => [url, httpTo(url, 2 * WORKERS)]));
try {
  const leader = cluster.hosts.get(await cluster.group.leader());
  const first = https.get(leader?.url ?? "");
  if (leader === undefined || first === undefined) throw new Error("no host leads");
  let spreads = false;
  function httpOf(path: string, body: unknown): Http {
    const { worker_id = /workers\/([^/]+)/.exec(path)?.[1] } = body as { readonly worker_id?: string };
    const [url = ""] = spreads && worker_id !== undefined ? spread([...https.keys()], worker_id) : [];
    return https.get(url) ?? (first as Http);
  }
  const run = await verifiedLoad({ ...first, post: (path, body) => httpOf(path, body).post(path, body) });
  const leaderMs = async (spreading: boolean): Promise<number> => {
    spreads = spreading;
    const before = cpuMs(leader.pid);
    await run(TASKS);
    return (cpuMs(leader.pid) - before) / TASKS;
  };
  // Warm up, so that every router compiles its verifier.
  await leaderMs(true);
  const ratios: number[] = [];
  while (ratios.length < ROUNDS) {
    const [together, apart] = [await leaderMs(false), await leaderMs(true)];
    console.log(`# ${together.toFixed(1)} ms at one address, ${apart.toFixed(1)} ms spread`);
    ratios.push(apart / together);
  }
  const [middle, low, high] = [median(ratios), Math.min(...ratios), Math.max(...ratios)].map((one) =>
    one.toFixed(2),
  );
  console.log(
    `the leader's time for a verified task, spread to at one address: ${middle} (${low} to ${high})`,
  );
} finally {
  await Promise.all(Array.from(https.values(), (http) => http.close()));
  await cluster.close();
}

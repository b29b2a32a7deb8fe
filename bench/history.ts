/**
 * The bytes that one replica writes for a task, as its history of ended tasks grows. They are those that the kernel counts for
 * the process (`write_bytes`), over 6,000 tasks with empty proofs at each size.
 *
 *     npx node bench/history.ts [--tasks 12000,120000]
 */
import { readFileSync } from "node:fs";
import { parseArgs } from "node:util";
import { httpTo } from "../test/support/generator.ts";
import { startTroika } from "../test/support/troika.ts";
import { vkHash } from "./sections/task-lifecycle.ts";
import { live } from "./workloads.ts";

const MEASURED_TASKS = 6_000;

const { values: flags } = parseArgs({ options: { tasks: { type: "string", default: "12000,120000" } } });

const cluster = await startTroika({ REPLICAS: "1" });
const http = httpTo(cluster.url, 64);
try {
  const options = {
    provers: 4,
    slots: 12,
    queue: 200,
    seconds: 1,
    warmup_seconds: 0,
    vk_hash: await vkHash(cluster.url),
  };
  const written = (): number =>
    Number(/^write_bytes: (\d+)/m.exec(readFileSync(`/proc/${cluster.pid}/io`, "utf8"))?.[1]);
  let ended = 0;
  for (const size of flags.tasks.split(",").map(Number)) {
    while (ended < size - MEASURED_TASKS) ended += (await live(http, options)).lives;
    const [bytes, tasks] = [written(), ended];
    while (ended < size) ended += (await live(http, options)).lives;
    console.log(
      `${size} ended tasks: ${((written() - bytes) / (ended - tasks) / 1_000).toFixed(1)} kB a task`,
    );
  }
} finally {
  await http.close();
  await cluster.close();
}

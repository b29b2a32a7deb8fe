/**
 * Performs a rolling upgrade of three hosts, from the last release to this checkout. It needs Git history.
 * It measures the longest gap between acknowledged writes, and fails on the same guarantee
 * violations as `faults.ts`.
 *
 *     node bench/upgrade.ts [--rounds 5]
 *
 * Each round uses a fresh cluster. Traffic goes only to 127.0.0.0/8, and the run exits automatically.
 */
import { mkdtemp } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { buildWorker, HOST_WORKER } from "../cli/worker/build-worker.ts";
import { removeOnExit } from "../test/support/children.ts";
import { buildHostWorker, startHosts } from "../test/support/hosts.ts";
import { rollingUpgrade } from "../test/support/rolling-upgrade.ts";
import { PRODUCT_TIMING } from "../test/support/timing.ts";
import { checkOutRelease } from "./last-release.ts";

const { values: flags } = parseArgs({ options: { rounds: { type: "string", default: "5" } } });
const scratch = removeOnExit(await mkdtemp(join(tmpdir(), "troika-upgrade-")));
const { entry } = await checkOutRelease(console.log);
const directory = join(scratch, "older");
const older = {
  directory,
  wasm: await buildWorker(fileURLToPath(new URL(`../${HOST_WORKER}`, entry)), directory),
};
const newer = await buildHostWorker(join(scratch, "newer"));
let broken = 0;
for (let round = 1; round <= Number(flags.rounds); round++) {
  const cluster = await startHosts({ variables: { ...PRODUCT_TIMING, BENCH: "on" }, worker: older });
  try {
    const found = await rollingUpgrade(cluster, newer, { writers: 4, readers: 3 });
    const { gap_ms, events, operations, tasks, reads } = found;
    broken += found.broken.length;
    console.log(
      `round ${round}: longest time without an acknowledged write ${gap_ms.toFixed(0)} ms; ${events} events, ${operations} operations, ${tasks} tasks, ${reads} reads; guarantee violations: ${found.broken.length}`,
    );
    for (const problem of found.broken.slice(0, 5)) console.log(`problem: ${problem}`);
  } finally {
    await cluster.close();
  }
}
process.exitCode = broken > 0 ? 1 : 0;

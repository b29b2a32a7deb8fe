/**
 * Measures how long `troika start --watch` takes to pick up a new build of a small circuit and prove a task
 * with it. The baseline is the startup time of a plain `troika start`, and the target is at most three
 * seconds more than that.
 *
 *     npx node bench/watch.ts [--rounds 5]
 */
import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { createClient } from "../src/client/index.ts";
import { CIRCUITS, type CircuitName, recorded } from "../test/circuits/index.ts";
import { removeOnExit } from "../test/support/children.ts";
import { launch, writeBuild } from "../test/support/watched-cluster.ts";
import { median } from "./figure.ts";

const { values: flags } = parseArgs({ options: { rounds: { type: "string", default: "5" } } });
const scratch = removeOnExit(mkdtempSync(join(tmpdir(), "troika-watch-")));
const secondsSince = (start: number): number => (performance.now() - start) / 1_000;

async function timeStart(): Promise<{ readonly ready: number; readonly sample: number }> {
  const start = performance.now();
  const plain = await launch(scratch, ["--fresh"], { ARTIFACTS_DIR: join(scratch, "cache") });
  try {
    await plain.printed(/s {2}ready /);
    const ready = secondsSince(start);
    await plain.printed(/Try next/);
    return { ready, sample: secondsSince(start) };
  } finally {
    await plain.stop();
  }
}

async function timeBuild(url: string, source: CircuitName): Promise<number> {
  const { tasks } = createClient({ url, retry_for_ms: 120_000 });
  const start = performance.now();
  writeBuild(scratch, "app", source);
  const { task_id } = await tasks.submit("app", { input: CIRCUITS[source].input });
  const { status, public_inputs } = await tasks.wait(task_id, { timeout_ms: 240_000 });
  if (status !== "completed" || `${public_inputs}` !== `${recorded(source).public_inputs}`)
    throw new Error(`the new build wasn't proved, and its task is ${status}`);
  return secondsSince(start);
}

const rounds: Record<string, number>[] = [];
const watching = await launch(scratch, ["--watch", `app=${writeBuild(scratch, "app", "mul").zkey}`]);
try {
  await watching.printed(/serving/);
  await timeBuild(watching.url, "mul");
  while (rounds.length < Number(flags.rounds)) {
    const { ready, sample } = await timeStart();
    const build = await timeBuild(watching.url, rounds.length % 2 === 0 ? "ordered" : "mul");
    rounds.push({
      "start until ready (s)": ready,
      "start until its sample is proved (s)": sample,
      "new build until proved (s)": build,
      "new build minus ready (s)": build - ready,
      "new build / ready": build / ready,
      "new build / sample": build / sample,
    });
  }
} finally {
  await watching.stop();
}
for (const name of Object.keys(rounds[0] ?? {})) {
  const values = rounds.flatMap((round) => round[name] ?? []);
  const [middle, low, high] = [median(values), Math.min(...values), Math.max(...values)].map((n) =>
    n.toFixed(2),
  );
  console.log(`${name}: ${middle} (${low} to ${high})`);
}

/**
 * Runs 1,000 concurrent `tasks.wait` calls against `troika start`, whose router and replicas share one thread
 * while its pool proves on every core. Every call must return its proof.
 */
import { mkdtemp } from "node:fs/promises";
import { availableParallelism, tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { startGuarded } from "../../process/guarded.ts";
import { LAUNCHER } from "../../process/installation.ts";
import { type Client, createClient } from "../../src/client/index.ts";
import { removeOnExit } from "../support/children.ts";
import { freePort } from "../support/ports.ts";

const WAITS = 1_000;
/** Enough to keep the pool busy until all waits have begun. */
const TASKS_PER_CORE = 25;
const TIMEOUT_MS = 300_000;

async function withStartedCluster<Value>(use: (url: string) => Promise<Value>): Promise<Value> {
  const state = removeOnExit(await mkdtemp(join(tmpdir(), "troika-waits-")));
  const port = await freePort(10, 11, 12);
  const launcher = startGuarded({
    command: process.execPath,
    args: [...LAUNCHER, "start", "--port", String(port), "--state", state],
    cwd: process.cwd(),
    env: process.env,
    grace_ms: 20_000,
  });
  launcher.stderr.pipe(process.stderr);
  const started = Promise.withResolvers<boolean>();
  createInterface({ input: launcher.stdout })
    .on("line", (line) => {
      // `troika start` prints its curl examples once the sample task has finished.
      if (line.includes("curl")) started.resolve(true);
      if (line.includes("The local runtime")) console.error(line);
    })
    .on("close", () => started.resolve(false));
  try {
    if (!(await started.promise)) throw new Error("troika start ended before it was ready");
    return await use(`http://127.0.0.1:${port}`);
  } finally {
    await launcher.end();
  }
}

async function submitted(client: Client, count: number): Promise<readonly string[]> {
  const items = Array.from({ length: count }, (_, at) => ({
    circuit: "merkle",
    input: { leaves: ["1", (at + 2).toString(16)] },
  }));
  return (await client.tasks.batch(items)).items.flatMap((item) => ("task_id" in item ? item.task_id : []));
}

/**
 * Runs the trial and returns a summary. Throws if a wait doesn't receive its proof, or if the cluster returns
 * `no-leader` although there was no election.
 */
export function parallelWaits(): Promise<string> {
  return withStartedCluster(async (url) => {
    const refusals = new Map<string, number>();
    const client = createClient({
      url,
      async fetch(input, init) {
        const response = await fetch(input, init);
        if (response.ok) return response;
        const code = /"code":"([\w-]+)"/.exec(await response.clone().text())?.[1] ?? `${response.status}`;
        refusals.set(code, (refusals.get(code) ?? 0) + 1);
        return response;
      },
    });
    const taskIds = await submitted(client, TASKS_PER_CORE * availableParallelism());
    const { current_term } = await client.status();
    const began = performance.now();
    const waits = await Promise.allSettled(
      Array.from({ length: WAITS }, (_, at) =>
        client.tasks.wait(taskIds[at % taskIds.length] ?? "", { timeout_ms: TIMEOUT_MS }),
      ),
    );
    const proved = waits.filter((wait) => wait.status === "fulfilled" && wait.value.proof).length;
    const seconds = ((performance.now() - began) / 1_000).toFixed(1);
    const elections = (await client.status()).current_term - current_term;
    const repeated = JSON.stringify(Object.fromEntries(refusals));
    const summary = `${proved} of ${WAITS} waits got their proofs in ${seconds} s; ${elections} elections; refused and repeated: ${repeated}`;
    if (proved === WAITS && (elections > 0 || !refusals.has("no-leader"))) return summary;
    throw new Error(summary, { cause: waits.find((wait) => wait.status === "rejected")?.reason });
  });
}

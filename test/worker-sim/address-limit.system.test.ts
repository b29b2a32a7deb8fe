// Tests a real pool with its address space limited by `ulimit -v`, as under Slurm.

import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import { circuits, runToCompletion } from "../../src/proofs/built-in/index.ts";
import { startCluster } from "../../testing/index.ts";
import { circuitFiles } from "../circuits/index.ts";
import { directory } from "../prover/groth16/changed-keys.ts";
import { startCoordinator } from "./coordinator.ts";

const TROIKA = fileURLToPath(new URL("../../cli/troika.js", import.meta.url));
const preimage = circuits.get("preimage") ?? expect.unreachable();

/** Returns the shell's arguments for running `troika pool` with this much address space. */
const limitedPool = (gib: number) => [
  "-c",
  `ulimit -v ${gib * 2 ** 20} && exec "$@"`,
  "sh",
  process.execPath,
  TROIKA,
  "pool",
];

async function startPool(gib: number, settings: NodeJS.ProcessEnv) {
  const coordinator = await startCoordinator();
  const env = { HOME: directory, TROIKA_URL: coordinator.url, ...settings };
  const pool = spawn("/bin/sh", limitedPool(gib), { env });
  const closed = once(pool, "close");
  onTestFinished(async () => {
    pool.kill("SIGKILL");
    await closed;
    await coordinator.close();
  });
  let log = "";
  for (const stream of [pool.stdout, pool.stderr]) stream.on("data", (text) => (log += text));
  return { coordinator, closed, log: () => log };
}

test.runIf(process.platform === "linux").each([64, 8])(
  "a pool proves within %i GiB of address space",
  async (gib) => {
    const { coordinator, log } = await startPool(gib, { CONCURRENCY: "2", PROOF_CORES: "2" });
    const TASKS = 20;
    for (let nth = 0; nth < TASKS; nth++) {
      const [taskId, input] = [`task-${nth}`, preimage.input.parse({ preimage: ["1", "2"] })];
      const { public_inputs } = runToCompletion(
        preimage.statement({ task_id: taskId, input, blinding: "1" }),
      );
      const secrets = { blinding: "1", context: public_inputs.at(-1) };
      coordinator.queue.push({ circuit: "preimage", task_id: taskId, input: { ...input, ...secrets } });
    }
    const ended = () => coordinator.completed.size === TASKS || coordinator.failed.size > 0;
    await expect.poll(ended, { timeout: 110_000 }).toBe(true);
    expect([coordinator.completed.size, coordinator.failed.size], log()).toEqual([TASKS, 0]);
    expect(log()).not.toContain("built-in prover");
  },
);

test.runIf(process.platform === "linux")(
  "a pool reports at startup that its address space limit is too low",
  async () => {
    const { closed, log } = await startPool(8, { CONCURRENCY: "16" });
    expect((await closed)[0]).toBeGreaterThan(0);
    expect(log()).toMatch(/limited to 8.6 GB \(ulimit -v\), but the pool needs at least .* CONCURRENCY=16/);
  },
);

test.runIf(process.platform === "linux")(
  "a trial of a command reserves nothing for helper threads",
  async () => {
    const cluster = await startCluster({ variables: { REPLICAS: "1" } });
    onTestFinished(() => cluster.close());
    await cluster.client.circuits.put("copy", { system: "external" });
    const provers = join(directory, "provers.json");
    writeFileSync(
      provers,
      JSON.stringify({ circuits: { copy: { run: ["/bin/cp", "{input}", "{output}"] } } }),
    );
    const env = { HOME: directory, TROIKA_URL: cluster.url, PROVERS_FILE: provers, PROOF_CORES: "16" };
    const { stdout } = await promisify(execFile)("/bin/sh", [...limitedPool(8), "--try", "copy", "{}"], {
      env,
    });
    expect(stdout).toContain("$ /bin/cp");
  },
);

test.runIf(process.platform === "linux")(
  "a trial of the built-in prover runs even if the pool's helper threads wouldn't fit",
  async () => {
    const cluster = await startCluster({ variables: { REPLICAS: "1" } });
    onTestFinished(() => cluster.close());
    const { wasm, zkey, sym } = circuitFiles("mul");
    await cluster.addCircuit("mul", { wasm, zkey, sym });
    const env = { HOME: directory, TROIKA_URL: cluster.url, PROOF_CORES: "16" };
    const args = [...limitedPool(8), "--try", "mul", '{"p":2,"s":3}'];
    const { stdout } = await promisify(execFile)("/bin/sh", args, { env });
    expect(stdout).toMatch(/o = 6\n +p = 2/);
  },
);

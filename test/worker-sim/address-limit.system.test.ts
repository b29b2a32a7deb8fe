// Tests a real pool with its address space limited by `ulimit -v`, as under Slurm.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import { circuits, runToCompletion } from "../../src/proofs/index.ts";
import { startCoordinator } from "./coordinator.ts";
import { directory } from "./groth16/changed-keys.ts";

const TROIKA = fileURLToPath(new URL("../../cli/troika.js", import.meta.url));
const preimage = circuits.get("preimage") ?? expect.unreachable();

async function startPool(gib: number, settings: NodeJS.ProcessEnv) {
  const coordinator = await startCoordinator();
  const env = { HOME: directory, TROIKA_URL: coordinator.url, ...settings };
  const script = `ulimit -v ${gib * 2 ** 20} && exec "$@"`;
  const pool = spawn("/bin/sh", ["-c", script, "sh", process.execPath, TROIKA, "pool"], { env });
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

// Checks that a real pool completes every task with a valid proof, even if the built-in prover can't run or
// computes wrong results.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import { circuits, runToCompletion } from "../../../src/proofs/built-in/index.ts";
import { startCoordinator } from "../../worker-sim/coordinator.ts";
import { directory } from "./changed-keys.ts";

const pathOf = (file: string) => fileURLToPath(new URL(file, import.meta.url));
const FAULTY = ["--import", pathOf("faulty-arithmetic.js")];
const preimage = circuits.get("preimage") ?? expect.unreachable();
const REPLACED = "using snarkjs instead of the built-in prover";
const FAILED = "the built-in prover failed";
/** The faults are in the WebAssembly, whose routines the IFMA kernel would replace. */
const ON_WASM = { GROTH16_PROVER: "built-in-no-ifma" };

type Case = [
  name: string,
  flags: string[],
  env: NodeJS.ProcessEnv,
  warning: string | undefined,
  faults: number,
];
const ON_X64: Case[] = [["without a fused multiply-add", ["--no-enable-fma3"], {}, REPLACED, 0]];

test.each<Case>([
  ["as it is", [], {}, undefined, 0],
  ...(process.arch === "x64" ? ON_X64 : []),
  [
    "with a fault in the points, which must not pass for a damaged key",
    FAULTY,
    { FAULTY_ROUTINE: "chord", ...ON_WASM },
    FAILED,
    1,
  ],
  ["with a fault in the FFT", FAULTY, { FAULTY_ROUTINE: "butterflies", ...ON_WASM }, FAILED, 1],
  [
    "with the faulty prover turned off",
    FAULTY,
    { FAULTY_ROUTINE: "chord", GROTH16_PROVER: "snarkjs" },
    undefined,
    0,
  ],
])(
  "the pool delivers valid proofs %s",
  { timeout: 300_000 },
  async (_, flags, variables, warning, faults) => {
    const coordinator = await startCoordinator();
    const statements = ["a", "b", "c"].map((taskId) => {
      const input = preimage.input.parse({ preimage: ["1", "2"] });
      const { public_inputs } = runToCompletion(
        preimage.statement({ task_id: taskId, input, blinding: "1" }),
      );
      coordinator.queue.push({
        circuit: "preimage",
        task_id: taskId,
        input: { ...input, blinding: "1", context: public_inputs.at(-1) },
      });
      return { task_id: taskId, public_inputs };
    });
    const env = {
      HOME: directory,
      TROIKA_URL: coordinator.url,
      CONCURRENCY: "1",
      METRICS_PORT: "0",
      METRICS_HOST: "127.0.0.1",
      ...variables,
    };
    const pool = spawn(process.execPath, [...flags, pathOf("../../../cli/main.ts"), "pool"], { env });
    const exited = once(pool, "exit");
    onTestFinished(async () => {
      pool.kill("SIGKILL");
      await exited;
      await coordinator.close();
    });
    let log = "";
    for (const stream of [pool.stdout, pool.stderr]) stream.on("data", (text) => (log += text));

    await expect.poll(() => coordinator.completed.size, { timeout: 290_000 }).toBe(3);
    for (const { task_id, public_inputs } of statements) {
      const { proof } = coordinator.completed.get(task_id) ?? {};
      expect(preimage.verify(proof, public_inputs, public_inputs)).toEqual({ valid: true });
    }
    expect(coordinator.failed.size).toBe(0);
    const warnings = log.split("\n").filter((line) => line.includes("built-in prover"));
    expect(warnings).toEqual(warning === undefined ? [] : [expect.stringContaining(warning)]);
    expect(log).not.toMatch(/\d{20}/);
    const metrics = await fetch(`http://127.0.0.1:${/metrics port=(\d+)/.exec(log)?.[1]}/metrics`);
    expect(await metrics.text()).toContain(`\ntroika_pool_prover_faults_total ${faults}\n`);
  },
);

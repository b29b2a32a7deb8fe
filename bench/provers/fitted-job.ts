// Builds a proving job that uses a synthetic key from fitted-key.ts. The key is generated once per size and
// cached.

import { existsSync, mkdirSync, renameSync } from "node:fs";
import { join } from "node:path";
import type { ThreadJob } from "../../worker-sim/prover/thread-job.ts";
import { fittedKey } from "./fitted-key.ts";

const CACHE = join(import.meta.dirname, "../../worker-sim/circuits/.cache/bench");

export function fittedJob(constraints: number) {
  const circuit = `fitted-${constraints}`;
  const [zkey, witness] = [join(CACHE, `${circuit}.zkey`), join(CACHE, `${circuit}.wtns`)];
  if (!existsSync(zkey)) {
    console.log(`# making ${zkey}`);
    mkdirSync(CACHE, { recursive: true });
    const made = fittedKey(join(CACHE, `${circuit}.part`), { constraints });
    renameSync(made.witness, witness);
    renameSync(made.zkey, zkey);
  }
  return {
    circuit,
    task_id: "bench",
    input: {},
    // The witness file replaces the calculator, so `wasm` is never read. Releases up to 0.5.0 require the
    // field.
    files: { zkey, wasm: "" },
    task_files: { witness },
    expected: [{ name: "out", value: null }],
  } satisfies ThreadJob;
}

/** One prover for all test files of a process, with which it ends. To start one costs more than a proof. */
import { createProver } from "../../worker-sim/prover/thread-prover.ts";

export const prover = createProver({ threads: 1, cores: 1 });

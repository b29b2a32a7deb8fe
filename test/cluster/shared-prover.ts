/**
 * A prover that all test files in a process share, because starting one takes longer than a proof. It exits
 * with the process.
 */
import { createProver } from "../../worker-sim/prover/thread-prover.ts";

export const prover = createProver({ threads: 1, cores: 1 });

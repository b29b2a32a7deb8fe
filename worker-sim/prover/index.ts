export {
  createProver,
  type OpenProver,
  type Proved,
  type ProveOptions,
  type Prover,
  type ProverOptions,
  servedCircuits,
  type ThreadProver,
} from "./prover.ts";
export { ProverError, type ProverErrorCode } from "./prover-error.ts";
export {
  fetchInput,
  filesOf,
  inputFileOf,
  inputOf,
  type RegisteredCircuit,
  registeredCircuit,
  threadJobOf,
} from "./registered-circuit.ts";
export type { ProofJob } from "./witness.ts";

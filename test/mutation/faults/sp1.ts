/** Faults that waste SP1's proofs. */
import { type Mutation, test } from "../mutation.ts";

const MISTAKES = "test/proofs/sp1-compressed/mistakes.cluster.test.ts";
const OUTCOMES = "worker-sim/pool/jobs/job-outcomes.ts";
const ANSWERED = test(
  MISTAKES,
  "a program key mismatch pauses the circuit until the pool restarts, without killing the prover or failing tasks",
);
const REFUSED = test(
  MISTAKES,
  "a proof of the wrong program pauses the circuit and cancels the next proof, without using up an attempt",
);

export const sp1: readonly Mutation[] = [
  {
    id: "sp1-expect-not-told",
    fault: "a prover does not learn of a task's expect, and makes proofs that cannot meet it",
    file: "worker-sim/commands/statement-fields.ts",
    before: "return { program_vkey, expect };",
    after: "return { program_vkey };",
    killer: test(
      MISTAKES,
      "the prover receives the program key, and the task's expect normalized to a hash or prefix",
    ),
  },
  {
    id: "sp1-other-program-restarted",
    fault: "a program with another key is restarted, and loads the same key again",
    file: "worker-sim/commands/attempt/attempt.ts",
    before: 'error.code === "other-program" || ',
    after: "",
    killer: ANSWERED,
  },
  {
    id: "sp1-refusal-without-pause",
    fault: "a pool goes on proving with another program than its circuit's",
    file: OUTCOMES,
    before: "if (other !== undefined) await pauseCircuit(lease.circuit, other, true);",
    after: "",
    killer: REFUSED,
  },
  {
    id: "sp1-other-program-spends",
    fault: "tasks fail because a machine has another program than their circuit's",
    file: "src/state-machine/apply/leases.ts",
    before: "uncounted: stated || excuse(",
    after: "uncounted: excuse(",
    killer: test(
      "test/state-machine/failures.test.ts",
      "a proof of the wrong program doesn't count toward max_attempts, even if that is 1",
    ),
  },
  {
    id: "sp1-pause-without-backoff",
    fault: "a prover with another program wastes a proof after every minute",
    file: "worker-sim/pool/jobs/circuit-pauses.ts",
    before: "count: count + 1",
    after: "count",
    killer: test(
      "test/worker-sim/circuit-pauses.unit.test.ts",
      "a circuit's pause doubles from a minute up to an hour, and isn't extended by reports during the pause",
    ),
  },
];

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
const WRONG = "test/proofs/registered/wrong-prover.cluster.test.ts";
const WRONG_VERSION = test(
  WRONG,
  "a wrong version pauses its circuit but not a running proof, whose acceptance resets the backoff",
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
    file: "worker-sim/commands/attempt/health.ts",
    before: 'if (error.code === "other-program") return error;',
    after: "",
    killer: ANSWERED,
  },
  {
    id: "sp1-refusal-without-pause",
    fault: "a pool goes on proving with another program than its circuit's",
    file: OUTCOMES,
    before: "if (other !== undefined) await pauseCircuit(lease.circuit, other, true);",
    after: "if (other !== undefined) void other;",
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
  {
    id: "zkvm-wrong-version-without-pause",
    fault: "a pool keeps proving with a version that its circuit rejects",
    file: OUTCOMES,
    before: "(isWrongVersionOrMode && !pauses.hasProved(circuit))",
    after: "false",
    killer: WRONG_VERSION,
  },
  {
    id: "zkvm-bad-task-pauses",
    fault: "one bad task pauses a pool that has proved its circuit",
    file: OUTCOMES,
    before: " && !pauses.hasProved(circuit)",
    after: "",
    killer: test(WRONG, "one or two bad tasks don't pause two healthy pools"),
  },
  {
    id: "zkvm-retries-fire-alert",
    fault: "one task's pairing failures fire the alert for wrong provers",
    file: "src/router/routes/pairing-failures.ts",
    before: "if (isFirst) ",
    after: "",
    killer: test(WRONG, "a pairing failure has its own field, and counts only once for each task"),
  },
  {
    id: "zkvm-pause-stops-proofs",
    fault: "a wrong version on one GPU stops a valid proof on another",
    file: OUTCOMES,
    before: "pauseCircuit(lease.circuit, message, false)",
    after: "pauseCircuit(lease.circuit, message, true)",
    killer: WRONG_VERSION,
  },
  {
    id: "zkvm-pause-not-reset",
    fault: "a repaired prover keeps its long pauses",
    file: OUTCOMES,
    before: "options.pauses.reset(lease.circuit);",
    after: "",
    killer: WRONG_VERSION,
  },
  {
    id: "zkvm-wrong-mode-forgotten",
    fault: "a prover in the wrong mode neither pauses its circuit nor is counted",
    file: "worker-sim/failures/prover-error.ts",
    before: "{ fault, unsatisfiedKey, wrongProver }",
    after: "{ fault, unsatisfiedKey }",
    killer: test(
      WRONG,
      "a prover in the wrong mode pauses its circuit and is counted, under the same error code",
    ),
  },
  {
    id: "zkvm-every-rejection-counted",
    fault: "a task's wrong expect fires the alert for wrong provers",
    file: "src/router/routes/leases.ts",
    before: "if (wrong_prover) countWrongProver",
    after: "countWrongProver",
    killer: test(WRONG, "neither a wrong expect nor a verification outside a task is counted"),
  },
  {
    id: "sp1-damage-pauses",
    fault: "one damaged file pauses its circuit",
    file: "src/proofs/systems/sp1-compressed/proof-file.ts",
    before: "new DamagedFile(",
    after: "new WrongProver(",
    killer: test(
      "test/proofs/sp1-compressed/verifier.test.ts",
      "a file that is truncated or has trailing bytes is rejected",
    ),
  },
];

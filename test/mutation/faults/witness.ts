/** Faults in witness commands, and in the handling of wrong witnesses. */
import { type Mutation, test } from "../mutation.ts";

const COMMAND = "test/worker-sim/commands/witness-command.test.ts";
const DECIMALS = test(
  COMMAND,
  "a witness command receives its inputs as exact decimal strings, reduced modulo the field order",
);
const WRONG = "test/worker-sim/wrong-witness.test.ts";

export const witness: readonly Mutation[] = [
  {
    id: "signals-not-reduced",
    fault: "a witness command gets a negative number, on which circom's calculator aborts",
    file: "worker-sim/prover/thread/job-witness.ts",
    before: "String(toElement(value, order))",
    after: "String(value)",
    killer: DECIMALS,
  },
  {
    id: "signals-rounded",
    fault: "a number above 2^53 in an input file is rounded on its way to a witness command",
    file: "worker-sim/prover/thread/job-witness.ts",
    before: "withQuotedIntegers(parseExactJson(bytes))",
    after: 'JSON.parse(Buffer.from(bytes).toString(), (_, v) => (typeof v === "number" ? String(v) : v))',
    killer: DECIMALS,
  },
  {
    id: "witness-of-another-statement",
    fault: "a prover spends its time on a witness with other public signals than the task states",
    file: "worker-sim/commands/witness-command.ts",
    before: "assertExpected(job, witness);",
    after: "",
    killer: test(COMMAND, "a command's witness is rejected unless it matches the task's public signals"),
  },
  {
    id: "wrong-witness-blames-machine",
    fault: "a wrong PLONK witness counts as a crash of the prover, and is repeated for a day",
    file: "worker-sim/prover/thread/main.ts",
    before: "UNSATISFIED.test(String(error))",
    after: "false",
    killer: test(COMMAND, "a wrong witness for PLONK fails as no-proof, and not as a crash"),
  },
  {
    id: "different-failures-blame-witness",
    fault: "a machine that corrupts its proofs rejects a right witness",
    file: "worker-sim/prover/dispatch/dispatch.ts",
    before: " || other.fingerprint !== made.fingerprint",
    after: "",
    killer: test(
      WRONG,
      "$protocol on $curve: corrupted proofs are blamed on the machine rather than the witness",
    ),
  },
  {
    id: "damaged-witness-rejected",
    fault: "a right witness is rejected because this machine has damaged its file",
    file: "worker-sim/prover/dispatch/diagnosis.ts",
    before: "!== witnessSha256",
    after: '=== ""',
    killer: test(
      WRONG,
      "a witness file that is corrupted on disk (%s) is blamed on the machine, whether or not it is sealed",
    ),
  },
  {
    id: "self-test-ignored",
    fault: "a machine that can't prove anything rejects a witness",
    file: "worker-sim/prover/dispatch/diagnosis.ts",
    before: "!(await passesSelfTest(signal))",
    after: "false",
    killer: test(WRONG, "a machine that fails its self-test doesn't reject witnesses"),
  },
  {
    id: "any-rejection-confirms",
    fault: "a lone machine confirms a rejection with a different one",
    file: "worker-sim/prover/second-opinion.ts",
    before: "rejectedHere.get(key) === fingerprint",
    after: "rejectedHere.has(key)",
    killer: test(
      "test/worker-sim/second-opinion.test.ts",
      "a wrong witness must be confirmed by another machine, or by a second identical failure if none is online",
    ),
  },
];

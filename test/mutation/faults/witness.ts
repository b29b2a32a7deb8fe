/** Faults in witness commands, and in the handling of wrong witnesses. */
import { type Mutation, test } from "../mutation.ts";

const COMMAND = "test/worker-sim/commands/witness-command.test.ts";
const DECIMALS = test(COMMAND, "a witness command gets reduced decimal strings with every digit");

export const witness: readonly Mutation[] = [
  {
    id: "signals-not-reduced",
    fault: "a witness command gets a negative number, on which circom's calculator aborts",
    file: "worker-sim/prover/job-witness.ts",
    before: "String(toElement(value, order))",
    after: "String(value)",
    killer: DECIMALS,
  },
  {
    id: "signals-rounded",
    fault: "a number above 2^53 in an input file is rounded on its way to a witness command",
    file: "worker-sim/prover/job-witness.ts",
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
    killer: test(COMMAND, "a command's witness is refused unless it has the task's public signals"),
  },
  {
    id: "wrong-witness-blames-machine",
    fault: "a wrong PLONK witness counts as a crash of the prover, and is repeated for a day",
    file: "worker-sim/prover/thread.ts",
    before: "UNSATISFIED.test(String(error))",
    after: "false",
    killer: test(COMMAND, "a wrong witness for PLONK fails as no-proof, and not as a crash"),
  },
];

/** What `{job}` tells a zkVM's prover about the statement, so that it can find a mistake before it proves. */

import { factsOf } from "../../src/proofs/systems/catalog.ts";
import { conditionOf, expectedPublicValues } from "../../src/proofs/systems/zkvm/public-values.ts";
import { ProverError } from "../failures/prover-error.ts";
import type { RegisteredCircuit } from "../prover/downloads/registered-circuit.ts";
import type { ProofJob } from "../contract/proof-job.ts";

/** A sealed task has `expect` as it was submitted, and a program gets only two of its forms. */
export function statementFields({ system, program_vkey }: RegisteredCircuit, job: ProofJob): object {
  if (factsOf(system)?.states !== "public-values") return {};
  const { data } = expectedPublicValues.safeParse(job.expect);
  const condition = data && conditionOf(data);
  const expect = condition && "sha256" in condition ? { sha256: `0x${condition.sha256}` } : condition;
  return { program_vkey, expect };
}

/**
 * The failure of a program that has answered with another key than its circuit's. The text has only the keys, so it quotes no secret.
 * @param answered the key in the program's answer
 */
export function otherProgramError(
  { program_vkey }: RegisteredCircuit,
  answered: string | undefined,
): ProverError | undefined {
  if (answered === undefined || program_vkey === undefined || answered === program_vkey) return undefined;
  const message = `the prover's program has the key ${answered}, but program_vkey is ${program_vkey}`;
  return new ProverError("other-program", message);
}

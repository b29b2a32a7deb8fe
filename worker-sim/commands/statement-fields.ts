/**
 * Adds the expected statement to `{job}`, so that a zkVM prover can detect a mismatch before it starts
 * proving.
 */

import { factsOf } from "../../src/proofs/systems/catalog.ts";
import { conditionOf, expectedPublicValues } from "../../src/proofs/systems/zkvm/public-values.ts";
import type { ProofJob } from "../contract/proof-job.ts";
import { ProverError } from "../failures/prover-error.ts";
import type { RegisteredCircuit } from "../prover/downloads/registered-circuit.ts";

/**
 * Returns the job's `program_vkey` and `expect` fields. A sealed task contains `expect` exactly as it was
 * submitted, so we normalize it to one of the two forms that programs support.
 */
export function statementFields({ system, program_vkey }: RegisteredCircuit, job: ProofJob): object {
  if (factsOf(system)?.states !== "public-values") return {};
  const { data } = expectedPublicValues.safeParse(job.expect);
  const condition = data && conditionOf(data);
  const expect = condition && "sha256" in condition ? { sha256: `0x${condition.sha256}` } : condition;
  return { program_vkey, expect };
}

/**
 * Returns an error if the program reported a key other than the circuit's `program_vkey`. The message
 * contains only the two keys, so it can't leak a secret.
 *
 * @param reportedKey The key in the program's response.
 */
export function otherProgramError(
  { program_vkey }: RegisteredCircuit,
  reportedKey: string | undefined,
): ProverError | undefined {
  if (reportedKey === undefined || program_vkey === undefined || reportedKey === program_vkey)
    return undefined;
  const message = `the prover's program has the key ${reportedKey}, but program_vkey is ${program_vkey}`;
  return new ProverError("other-program", message);
}

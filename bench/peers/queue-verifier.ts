/** A thread of the queue in PostgreSQL. There is one for each core, so snarkjs starts none of its own. */
import { groth16 } from "snarkjs";
import { startSnarkjs } from "../../test/worker-sim/snarkjs.ts";

await startSnarkjs();

export default function verify(given: Parameters<typeof groth16.verify>): Promise<boolean> {
  return groth16.verify(...given);
}

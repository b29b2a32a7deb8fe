/**
 * A verifier thread for the PostgreSQL baseline queue. The server starts one such thread per core, so snarkjs
 * runs single-threaded in each.
 */
import { groth16 } from "snarkjs";
import { startSnarkjs } from "../../test/worker-sim/snarkjs.ts";

await startSnarkjs();

export default function verify(given: Parameters<typeof groth16.verify>): Promise<boolean> {
  return groth16.verify(...given);
}

/**
 * The production Worker, with the zkVMs' verifying keys replaced by throwaway keys so that tests can generate
 * proofs.
 */
import { unsafeReplaceWrapKeys } from "../../src/proofs/systems/zkvm/wrap.ts";
import { trapdoor } from "../proofs/trapdoor.ts";

export { default, Replica } from "../../src/worker.ts";

// Generate the keys at startup. Doing so during a request would block the replicas that share this thread.
const [short, long] = [trapdoor(2).key, trapdoor(5).key];
unsafeReplaceWrapKeys((signals) => (signals === 2 ? short : long));

/** The deployed Worker with throw-away keys in place of those of the zkVMs, so that tests can make proofs. */
import { unsafeReplaceWrapKeys } from "../../src/proofs/systems/zkvm/wrap.ts";
import { trapdoor } from "../proofs/trapdoor.ts";

export { default, Replica } from "../../src/worker.ts";

// Generate the keys at startup. Doing so during a request would block the replicas that share this thread.
const [short, long] = [trapdoor(2).key, trapdoor(5).key];
unsafeReplaceWrapKeys((signals) => (signals === 2 ? short : long));

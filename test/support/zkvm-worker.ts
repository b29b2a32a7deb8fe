/** The deployed Worker with throw-away keys in place of those of the zkVMs, so that tests can make proofs. */
import { unsafeReplaceWrapKeys } from "../../src/proofs/systems/zkvm/wrap.ts";
import { trapdoor } from "../proofs/trapdoor.ts";

export { default, Replica } from "../../src/worker.ts";

// Made now: in a request, they would hold up the replicas on this thread.
const [short, long] = [trapdoor(2).key, trapdoor(5).key];
unsafeReplaceWrapKeys((signals) => (signals === 2 ? short : long));

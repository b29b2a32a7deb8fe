/** The deployed Worker with SP1's compressed proofs turned on. */
import "../../src/sp1.ts";

export { default, Replica } from "../../src/worker.ts";

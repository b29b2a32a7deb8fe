// `node worker-sim/poseidon.ts` generates the WebAssembly module for Poseidon's arithmetic. The module is
// committed, and a test checks that it is up to date.

import { writeFileSync } from "node:fs";
import { assemble } from "../src/proofs/poseidon/assemble.ts";

const file = new URL("../src/proofs/poseidon/poseidon.wasm", import.meta.url);
writeFileSync(file, assemble());

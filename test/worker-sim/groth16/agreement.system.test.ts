// Without blinding, proofs equal those of snarkjs byte for byte, for every Groth16 key on BN254 of the project.

import { globSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { beforeAll, test } from "vitest";
import { expectAgreement, startSnarkjsWithoutBlinding, WITNESSES } from "./agreement.ts";

const cwd = fileURLToPath(new URL("../../..", import.meta.url));
const keys = globSync(["worker-sim/circuits/*/*.zkey", "test/circuits/made/bn128/*.groth16.zkey"], { cwd });

beforeAll(startSnarkjsWithoutBlinding);

test.each(keys)("%s", (zkey) => expectAgreement(cwd + zkey, [WITNESSES.random, WITNESSES.edges]), 600_000);

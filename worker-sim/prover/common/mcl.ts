// Initializes the mcl pairing library for BN254.

import mcl from "mcl-wasm";

/**
 * Await this before using mcl. mcl's name for our BN254 is BN_SNARK1; the curve that it calls BN254 is a
 * different one.
 */
export const mclReady: Promise<unknown> = mcl.init(mcl.BN_SNARK1);

export default mcl;

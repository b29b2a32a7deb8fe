// The library mcl, set up for BN254.

import mcl from "mcl-wasm";

/** mcl computes only after this has resolved. Our BN254 is mcl's BN_SNARK1. The curve that mcl calls BN254 is a different one. */
export const mclReady: Promise<unknown> = mcl.init(mcl.BN_SNARK1);

export default mcl;

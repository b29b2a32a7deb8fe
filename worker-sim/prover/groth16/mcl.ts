// The library mcl, set up for BN254.

import mcl from "mcl-wasm";

/** mcl computes only after this has resolved. What mcl calls BN254 is another curve. */
export const mclReady: Promise<unknown> = mcl.init(mcl.BN_SNARK1);

export default mcl;

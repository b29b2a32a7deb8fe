// The library mcl, set up for BN254.

import mcl from "mcl-wasm";

// What mcl calls BN254 is another curve.
await mcl.init(mcl.BN_SNARK1);

export default mcl;

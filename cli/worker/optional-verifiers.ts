/** The modules in `src` that add a verifier to a Worker. Hosts and local clusters have all of them. */
export const OPTIONAL_VERIFIERS = ["noir", "sp1"];

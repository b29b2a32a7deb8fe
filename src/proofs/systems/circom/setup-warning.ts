export const FORGERY_RISK = "Whoever generated these keys may be able to forge proofs";

/** The warning for a circuit without `setup`. The CLI replaces it with one that mentions its own flag. */
export const NO_SETUP = `${FORGERY_RISK}, and their origin isn't recorded in \`setup\`.`;

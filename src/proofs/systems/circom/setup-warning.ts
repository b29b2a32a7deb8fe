export const FORGERY_RISK = "Whoever generated these keys may be able to forge proofs";

/**
 * The warning for a circuit that is registered without a `setup` description. The CLI rewords it to mention
 * its own flag.
 */
export const NO_SETUP = `${FORGERY_RISK}, and their origin isn't recorded in \`setup\`.`;

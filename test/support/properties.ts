/**
 * Configures fast-check with a fixed seed, so that tests never fail by chance. To explore more cases, set a
 * different seed: `SEED=2 npx vitest run test/state-machine`.
 */
import fc from "fast-check";

fc.configureGlobal({ ...fc.readConfigureGlobal(), seed: Number(process.env.SEED ?? 1) });

export default fc;

/** Refuses a Noir program for which the installed bb would compute a key that accepts false statements. */

import { gunzipSync } from "node:zlib";
import { Problem } from "../../process/problem.ts";
import type { Program } from "../../worker-sim/prover/files/noir-program.ts";
import type { Bb } from "../../worker-sim/prover/noir/bb.ts";

/**
 * Both of the bytecode formats that bb 5 reads spell out the name of each opcode. A call in unconstrained code
 * has the same name, so it is refused too.
 */
const P256_OPCODE = "EcdsaSecp256r1";
/**
 * In bb 5.0, the lookup tables for P-256 share their indexes. 5.1.0 has the fix, but a release can report the
 * version of a nightly build, and some nightlies of 5.1 predate it.
 */
const SOUND_FROM = "5.2";

function checksP256(given: string, { compiled }: Program): boolean {
  try {
    return gunzipSync(Buffer.from(compiled.bytecode, "base64")).includes(P256_OPCODE);
  } catch {
    throw new Problem(`${given} has damaged bytecode. Compile it again.`);
  }
}

/** @param given The program's path or URL, as the user wrote it. */
export async function requireSoundBb(given: string, program: Program, bb: Bb): Promise<void> {
  if (!checksP256(given, program)) return;
  const [version] = /\d+\.\d+/.exec(await bb.version()) ?? [];
  if (version !== undefined && version.localeCompare(SOUND_FROM, "en", { numeric: true }) >= 0) return;
  throw new Problem(
    `${given} checks a P-256 signature. With bb ${version ?? "of an unknown version"}, a dishonest prover may be able to pass that check without a valid signature. Install bb 5.2.1, and set BB_BINARY_PATH to it, here and on every proving machine.`,
  );
}

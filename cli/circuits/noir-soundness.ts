/** Refuses a Noir program for which the installed bb would compute a key that accepts false statements. */

import { gunzipSync } from "node:zlib";
import { BadFile } from "../../worker-sim/prover/files/binary-files.ts";
import type { Program } from "../../worker-sim/prover/files/noir-program.ts";
import type { Bb } from "../../worker-sim/prover/noir/bb.ts";

/** Both of the bytecode formats that bb 5 reads spell out the name of each opcode. */
const P256_OPCODE = "EcdsaSecp256r1";
/**
 * In bb 5.0, the lookup tables for P-256 share their indexes. 5.1.0 has the fix, but a release can report the
 * version of a nightly build, and some nightlies of 5.1 predate it.
 */
const SOUND_FROM = "5.2";

function checksP256({ compiled }: Program): boolean {
  try {
    return gunzipSync(Buffer.from(compiled.bytecode, "base64")).includes(P256_OPCODE);
  } catch {
    throw new BadFile("has damaged bytecode. Compile it again");
  }
}

/** @throws {BadFile} */
export async function requireSoundBb(program: Program, bb: Bb): Promise<void> {
  if (!checksP256(program)) return;
  const [version = "0"] = /\d+\.\d+/.exec(await bb.version()) ?? [];
  if (version.localeCompare(SOUND_FROM, "en", { numeric: true }) < 0)
    throw new BadFile(
      "checks a P-256 signature, and with this bb, a dishonest prover may be able to pass that check without one. Install bb 5.2.1, and set BB_BINARY_PATH to it, here and on every proving machine",
    );
}

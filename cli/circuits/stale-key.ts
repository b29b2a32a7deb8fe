/**
 * Detects a key that predates a change to the list of public inputs. It can still produce valid proofs, which
 * reveal the inputs that are now private. Only the `.r1cs` file records how many signals should be public.
 */
import { existsSync } from "node:fs";
import { BadFile, withSections } from "../../worker-sim/prover/files/binary-files.ts";

const HEADER_SECTION = 1;

/** Returns the number of outputs and public inputs, or undefined if the compiler hasn't finished the file. */
async function publicCountIn(r1cs: string): Promise<number | undefined> {
  try {
    return await withSections(r1cs, "r1cs", async (sections) => {
      const header = await sections.beginning(HEADER_SECTION, 128);
      // Skip the field's order and the number of wires.
      header.integer(header.count());
      header.count();
      return header.count() + header.count();
    });
  } catch (error) {
    if (error instanceof BadFile) return undefined;
    throw error;
  }
}

/** Compares a key with the `.r1cs` file next to `sym`. That file may be the outdated one, so this only warns. */
export async function staleKeyWarning(
  sym: string,
  zkey: string,
  nPublic: number,
): Promise<string | undefined> {
  const r1cs = `${sym.replace(/\.sym$/, "")}.r1cs`;
  const expected = existsSync(r1cs) ? await publicCountIn(r1cs).catch((error: Error) => error) : undefined;
  if (expected instanceof Error) return `${zkey} couldn't be compared with ${r1cs}: ${expected.message}`;
  if (expected === undefined || expected === nPublic) return undefined;
  const risk = nPublic > expected ? " Proofs with this key may reveal a private input." : "";
  return `${zkey} has ${nPublic} public signals, but ${r1cs} has ${expected}.${risk} Generate the key again from the current build.`;
}

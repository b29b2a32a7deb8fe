/** The makers' packages for Noir. They have 160 MB, so Troika's package leaves it to the user to install them. */
import { createRequire } from "node:module";
import { BB_VERSION, NOIR_VERSION } from "../../../src/proofs/systems/noir/format.ts";
import { ProverError } from "../../failures/prover-error.ts";

const INSTALL = `npm install --save-exact @aztec/bb.js@${BB_VERSION} @noir-lang/noir_js@${NOIR_VERSION}`;
/** Older releases of bb.js lack this entry. */
const ENTRIES = ["@aztec/bb.js/platform", "@noir-lang/noir_js"];

/** @throws {ProverError} that says what to install */
export function requireNoirPackages(from: string = import.meta.url): void {
  try {
    for (const entry of ENTRIES) createRequire(from).resolve(entry);
  } catch (cause) {
    const message = `Noir needs two additional packages. Run \`${INSTALL}\`, and try again`;
    throw new ProverError("not-started", message, { cause });
  }
}

/** The native bb of @aztec/bb.js, or the one that `BB_BINARY_PATH` names. @throws {ProverError} */
export async function bbPath(): Promise<string> {
  requireNoirPackages();
  const { findBbBinary } = await import("@aztec/bb.js/platform");
  const path = findBbBinary();
  if (path !== null) return path;
  throw new ProverError(
    "not-started",
    `there is no bb for ${process.platform} on ${process.arch}: set BB_BINARY_PATH to an existing bb ${BB_VERSION}`,
  );
}

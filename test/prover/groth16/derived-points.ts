// Test helpers for storing derived points in a temporary directory, and for corrupting them.

import { mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import type { DerivedBases } from "../../../prover/groth16/key.ts";
import { DERIVED_FORMAT, encodeDerived } from "../../../prover/runtime/derived-file.ts";
import type { DerivedStore } from "../../../prover/runtime/host.ts";

export function storeIn(parent: string) {
  const directory = mkdtempSync(join(parent, "derived-"));
  const pathOf = (zkey: string) => join(directory, `${DERIVED_FORMAT}-${basename(zkey)}`);
  const store: DerivedStore = {
    pathFor: pathOf,
    async save(path, _, content) {
      writeFileSync(path, Buffer.concat([...content]));
      return true;
    },
  };
  return { store, pathOf, put: (zkey: string, derived: DerivedBases) => writeDerived(pathOf(zkey), derived) };
}

export function writeDerived(path: string, derived: DerivedBases): void {
  writeFileSync(path, Buffer.concat([...encodeDerived(path, derived).content]));
}

export function changeFile(path: string, change: (content: Buffer) => Uint8Array): void {
  writeFileSync(path, change(readFileSync(path)));
}

/** Returns points that pass the file's integrity checks, but make every proof invalid. */
export const withWrongPoints = (derived: DerivedBases): DerivedBases => ({ ...derived, U: derived.Q });

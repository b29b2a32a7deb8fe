// Test helpers for storing derived points in a temporary directory, and for corrupting them.

import { mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import type { DerivedStore } from "../../../worker-sim/artifacts/derived-store.ts";
import { DERIVED_FORMAT, encodeDerived } from "../../../worker-sim/prover/built-in/derived-file.ts";
import type { DerivedBases } from "../../../worker-sim/prover/groth16/key.ts";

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

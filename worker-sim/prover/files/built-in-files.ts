/**
 * Loads the files of built-in circuits, and checks them against the manifest. Each thread caches the files
 * that it has used.
 */
import { createHash } from "node:crypto";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { INSTALLATION } from "../../../process/installation.ts";
import { ProverError } from "../../failures/prover-error.ts";

interface Manifest {
  readonly circuits: Readonly<Record<string, { readonly files: Readonly<Record<string, string>> }>>;
}

export interface CircuitFiles {
  /** Absent for a witness-only circuit. */
  readonly wasm?: string | undefined;
  readonly zkey: string;
}

const pathOf = (file: string): string => join(INSTALLATION, "worker-sim/circuits", file);
const contents = new Map<string, Uint8Array>();

export function builtInFiles(circuit: string): Record<keyof CircuitFiles, string> {
  return { wasm: pathOf(`${circuit}/${circuit}.wasm`), zkey: pathOf(`${circuit}/${circuit}.zkey`) };
}

export function zkeyOf(job: { readonly circuit: string; readonly files?: CircuitFiles | undefined }): string {
  return (job.files ?? builtInFiles(job.circuit)).zkey;
}

/**
 * Returns the contents of a built-in circuit's file. Throws `ProverError` if its hash doesn't match the
 * manifest.
 */
export async function builtInContent(circuit: string, kind: keyof CircuitFiles): Promise<Uint8Array> {
  const file = `${circuit}/${circuit}.${kind}`;
  const known = contents.get(file);
  if (known !== undefined) return known;
  const manifest: Manifest = JSON.parse(await readFile(pathOf("manifest.json"), "utf8"));
  const content = await readFile(pathOf(file));
  const listed = `worker-sim/circuits/${file}`;
  if (createHash("sha256").update(content).digest("hex") !== manifest.circuits[circuit]?.files[listed]) {
    throw new ProverError(
      "key-mismatch",
      `${listed} doesn't match its hash in the manifest. Reinstall Troika`,
    );
  }
  contents.set(file, content);
  return content;
}

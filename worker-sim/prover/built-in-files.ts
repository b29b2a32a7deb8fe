/** The files of built-in circuits, checked against their manifest. A thread keeps those that it has used. */
import { createHash } from "node:crypto";
import { readFile } from "node:fs/promises";
import { fileURLToPath } from "node:url";
import { ProverError } from "./prover-error.ts";

interface Manifest {
  readonly circuits: Readonly<Record<string, { readonly files: Readonly<Record<string, string>> }>>;
}

export interface CircuitFiles {
  readonly wasm: string;
  readonly zkey: string;
}

/** In a clone, the circuits are beside the prover. The package `troika` does not contain them, because they are under GPL. */
const circuits = (): URL | string =>
  import.meta.url.endsWith(".ts")
    ? new URL("../circuits/", import.meta.url)
    : import.meta.resolve("troika-circuits/manifest.json");

const pathOf = (file: string): string => fileURLToPath(new URL(file, circuits()));
const contents = new Map<string, Uint8Array>();

export function builtInFiles(circuit: string): CircuitFiles {
  return { wasm: pathOf(`${circuit}/${circuit}.wasm`), zkey: pathOf(`${circuit}/${circuit}.zkey`) };
}

/** Throws `ProverError`. */
export async function builtInContent(circuit: string, kind: keyof CircuitFiles): Promise<Uint8Array> {
  const file = `${circuit}/${circuit}.${kind}`;
  const known = contents.get(file);
  if (known !== undefined) return known;
  const manifest: Manifest = JSON.parse(await readFile(pathOf("manifest.json"), "utf8"));
  const content = await readFile(pathOf(file));
  const listed = `worker-sim/circuits/${file}`;
  if (createHash("sha256").update(content).digest("hex") !== manifest.circuits[circuit]?.files[listed]) {
    throw new ProverError("key-mismatch", `${listed} is not the file that the manifest lists`);
  }
  contents.set(file, content);
  return content;
}

/**
 * Locates the files of a circom build. For `age.circom`, circom writes `age.sym` and `age_js/age.wasm`. The
 * key can be anywhere, and often has a suffix, as in `age_final.zkey` or `age.groth16.zkey`.
 */
import { existsSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { isUrl } from "./source.ts";

/** The paths or URLs that the user has specified. */
interface Known {
  readonly name: string;
  readonly zkey: string;
  readonly wasm?: string | undefined;
  readonly key?: string | undefined;
}

/** Returns the key's name with and without its suffix. The circuit's source file may have had either. */
function stemsOf(zkey: string): readonly [string, string] {
  const stem = basename(zkey, ".zkey");
  return [stem, stem.replace(/[._-][^._-]*$/, "")];
}

/** Looks for a wasm next to the zkey. */
export function findWasm({ name, zkey }: Known): string | undefined {
  if (isUrl(zkey)) return undefined;
  const [whole, shortened] = stemsOf(zkey);
  return [whole, name, shortened]
    .flatMap((stem) => [`${stem}_js`, "."].map((part) => join(dirname(zkey), part, `${stem}.wasm`)))
    .find(existsSync);
}

export function symbolsName(wasm: string): string {
  return `${basename(isUrl(wasm) ? new URL(wasm).pathname : wasm, ".wasm")}.sym`;
}

/** Looks for the `.sym` file that is named after the wasm or, without a wasm, after the key. */
export function findSymbols({ name, wasm, key, zkey }: Known): string | undefined {
  if (wasm === undefined) {
    const near = [...stemsOf(zkey), name].map((stem) => join(dirname(zkey), `${stem}.sym`));
    return (isUrl(zkey) ? [`${name}.sym`] : near).find(existsSync);
  }
  return findNear({ name, wasm, key, zkey }, symbolsName(wasm));
}

/** Looks for the `.r1cs` file next to the `.sym` file or, without one, for the one named after the wasm or the key. */
export function findConstraints(known: Known, sym: string | undefined): string | undefined {
  const r1cs = (path: string): string => `${path.replace(/\.sym$/, "")}.r1cs`;
  if (sym !== undefined) return [r1cs(sym)].find(existsSync);
  const stems = known.wasm === undefined ? stemsOf(known.zkey) : [symbolsName(known.wasm)];
  return stems.map((stem) => findNear(known, r1cs(stem))).find((path) => path !== undefined);
}

function findNear({ wasm, key, zkey }: Known, file: string): string | undefined {
  return [wasm, wasm === undefined || isUrl(wasm) ? undefined : dirname(resolve(wasm)), key, zkey]
    .flatMap((path) => (path === undefined || isUrl(path) ? [] : join(dirname(path), file)))
    .find(existsSync);
}

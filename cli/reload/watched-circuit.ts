/** Locates, validates and copies a circuit's build files for `start --watch`. */
import { constants, existsSync, statSync } from "node:fs";
import { copyFile, mkdir, rename } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { Problem, UsageProblem } from "../../process/problem.ts";
import { identifier } from "../../src/api/fields.ts";
import { isReservedName } from "../../src/proofs/index.ts";
import { type Defined, define } from "../circuits/define.ts";
import { isUrl } from "../circuits/source.ts";
import { type Layout, routerUrl } from "../local-cluster/layout.ts";
import { localFilesDirectory, localFileUrl } from "../local-cluster/local-files.ts";

export interface WatchedCircuit {
  readonly name: string;
  readonly zkey: string;
}

type BuildFiles = Readonly<Record<"zkey" | "wasm" | "sym", string>>;

/** Parses the values of `--watch`, each of which is `FILE` or `NAME=FILE`. */
export function parseWatched(values: readonly string[]): readonly WatchedCircuit[] {
  const names = new Set<string>();
  return values.map((value) => {
    const [, name = basename(value, ".zkey"), zkey = value] = /^([^=/]*)=(.*)$/.exec(value) ?? [];
    if (!zkey.endsWith(".zkey") || isUrl(zkey))
      throw new UsageProblem(
        `--watch needs the path of a .zkey file, such as build/circuit.zkey, but got "${zkey}". For other proof systems, restart with --fresh after each build.`,
      );
    const remedy = `Choose another name with --watch NAME=${zkey}.`;
    if (!identifier.safeParse(name).success)
      throw new UsageProblem(`"${name}" isn't a valid circuit name. ${remedy}`);
    if (isReservedName(name)) throw new UsageProblem(`"${name}" is a built-in or reserved name. ${remedy}`);
    if (names.has(name)) throw new UsageProblem(`Two watched circuits are named "${name}". ${remedy}`);
    names.add(name);
    return { name, zkey };
  });
}

/**
 * Finds the wasm and `.sym` files for a zkey. circom writes `age_js/age.wasm` and `age.sym`, and the key may
 * have a suffix, as in `age_final.zkey`.
 */
export function filesOf({ name, zkey }: WatchedCircuit): BuildFiles {
  const directory = dirname(zkey);
  const keyStem = basename(zkey, ".zkey");
  const layout = (stem: string, wasmDirectory = `${stem}_js`): BuildFiles => ({
    zkey,
    wasm: join(directory, wasmDirectory, `${stem}.wasm`),
    sym: join(directory, `${stem}.sym`),
  });
  const candidates = [keyStem, name, keyStem.replace(/[._-][^._-]*$/, "")].flatMap((stem) => [
    layout(stem),
    layout(stem, "."),
  ]);
  return candidates.find(({ wasm }) => existsSync(wasm)) ?? layout(name);
}

/** Returns a string that changes whenever one of the circuit's files is written, replaced or deleted. */
export function stampOf(circuit: WatchedCircuit): string {
  const stamps = Object.values(filesOf(circuit)).map((path) => {
    try {
      const { ino, size, mtimeNs, ctimeNs } = statSync(path, { bigint: true });
      return [ino, size, mtimeNs, ctimeNs];
    } catch {
      return "missing";
    }
  });
  return stamps.join();
}

/**
 * Validates the current build as `circuits add` would, and copies its files into the directory that the local
 * cluster serves. The copies keep this build usable while the compiler overwrites the originals.
 *
 * @param url The cluster's address. We only query the cluster, and don't register anything.
 */
export async function readBuild(circuit: WatchedCircuit, layout: Layout, url: string): Promise<Defined> {
  const stamp = stampOf(circuit);
  const files = filesOf(circuit);
  if (!existsSync(files.zkey)) throw new Problem(`${files.zkey} doesn't exist yet.`);
  for (const kind of ["wasm", "sym"] as const)
    if (!existsSync(files[kind]))
      throw new Problem(
        `${files[kind]} is missing. Compile with \`circom --wasm --sym -o ${dirname(files.zkey)}\`.`,
      );
  const target = { url, state: dirname(layout.directory), replicas: layout.replicas, dryRun: true };
  const defined = await define({ ...target, ...files, name: circuit.name, unchecked: false });
  const directory = localFilesDirectory(layout.directory);
  await mkdir(directory, { recursive: true });
  const artifacts = { ...defined.definition.artifacts };
  for (const kind of ["wasm", "zkey"] as const) {
    const artifact = artifacts[kind];
    if (artifact?.sha256 === undefined) throw new Error(`the definition has no hash of its ${kind}`);
    const partial = join(directory, "partial");
    await copyFile(files[kind], partial, constants.COPYFILE_FICLONE);
    if (stampOf(circuit) !== stamp) throw new Problem("Its files are still changing.");
    await rename(partial, join(directory, artifact.sha256));
    artifacts[kind] = { ...artifact, url: localFileUrl(routerUrl(layout), artifact.sha256) };
  }
  return { ...defined, definition: { ...defined.definition, artifacts } };
}

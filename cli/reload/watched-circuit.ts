/** Locates, validates and copies a circuit's build files for `start --watch`. */
import { constants, existsSync, statSync } from "node:fs";
import { copyFile, mkdir, rename } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { Problem, UsageProblem } from "../../process/problem.ts";
import { identifier } from "../../src/api/fields.ts";
import { isReservedName } from "../../src/proofs/built-in/index.ts";
import { findConstraints, findSymbols, findWasm, symbolsName } from "../circuits/build-files.ts";
import { type Defined, define } from "../circuits/define.ts";
import { isUrl } from "../circuits/source.ts";
import { type Layout, routerUrl } from "../local-cluster/layout.ts";
import { localFilesDirectory, localFileUrl } from "../local-cluster/local-files.ts";

export interface WatchedCircuit {
  readonly name: string;
  readonly zkey: string;
  /** If omitted, we look for it next to the zkey. */
  readonly wasm?: string;
}

export interface WasmFlag {
  readonly path: string;
  /** The index of the last `--watch` before this flag, or -1 if there is none. */
  readonly watchIndex: number;
}

/** Parses the values of `--watch`, each of which is `FILE` or `NAME=FILE`. */
export function parseWatched(
  values: readonly string[],
  wasms: readonly WasmFlag[] = [],
): readonly WatchedCircuit[] {
  for (const { path, watchIndex } of wasms) {
    if (watchIndex < 0)
      throw new UsageProblem(
        `Put --wasm after the --watch that it belongs to: --watch FILE.zkey --wasm ${path}`,
      );
    if (!path.endsWith(".wasm") || isUrl(path))
      throw new UsageProblem(
        `--wasm needs the path of a .wasm file, such as build/NAME_js/NAME.wasm, but got "${path}".`,
      );
  }
  const names = new Set<string>();
  return values.map((value, index) => {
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
    const [wasm, second] = wasms.filter(({ watchIndex }) => watchIndex === index);
    if (second !== undefined) throw new UsageProblem(`--watch ${value} can have only one --wasm.`);
    return { name, zkey, ...(wasm && { wasm: wasm.path }) };
  });
}

export function filesOf(
  circuit: WatchedCircuit,
): Readonly<{ zkey: string; wasm: string | undefined; sym: string | undefined }> {
  const wasm = circuit.wasm ?? findWasm(circuit);
  return { zkey: circuit.zkey, wasm, sym: wasm && findSymbols({ ...circuit, wasm }) };
}

/** Returns a string that changes whenever one of the circuit's files is written, replaced or deleted. */
export function stampOf(circuit: WatchedCircuit): string {
  const files = filesOf(circuit);
  const r1cs = findConstraints({ ...circuit, wasm: files.wasm }, files.sym);
  const stamps = [...Object.values(files), r1cs].map((path = "") => {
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
 * cluster serves. The copies let open tasks finish while the compiler overwrites the originals.
 *
 * @param url The cluster's address. We only query the cluster, and don't register anything.
 */
export async function readBuild(circuit: WatchedCircuit, layout: Layout, url: string): Promise<Defined> {
  const stamp = stampOf(circuit);
  const { zkey, wasm, sym } = filesOf(circuit);
  if (!existsSync(zkey)) throw new Problem(`${zkey} doesn't exist yet.`);
  if (wasm === undefined)
    throw new Problem(
      `No wasm was found next to ${zkey}. Compile the circuit, or add --wasm PATH after this circuit's --watch.`,
    );
  if (!existsSync(wasm)) throw new Problem(`${wasm} doesn't exist yet.`);
  const files = { zkey, wasm };
  const target = { url, state: dirname(layout.directory), replicas: layout.replicas, dryRun: true };
  // Unlike `circuits add`, accept a build without signal names, because this registration is temporary.
  const unchecked = sym === undefined;
  const defined = await define({ ...target, ...files, sym, name: circuit.name, unchecked, replaces: true });
  const warnings = [...defined.warnings];
  if (unchecked)
    warnings.push(
      `${symbolsName(wasm)} wasn't found, so proofs aren't checked against their tasks' public inputs, and sealing a task with public inputs won't work. To create it, compile with \`circom --sym\`.`,
    );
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
  return { warnings, definition: { ...defined.definition, artifacts } };
}

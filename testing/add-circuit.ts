/**
 * Registers a circuit from local files. We run the CLI in a separate process, so that no GPL code is loaded
 * into the user's tests.
 */
import { execFile } from "node:child_process";
import { resolve } from "node:path";
import { promisify } from "node:util";
import { LAUNCHER } from "../process/installation.ts";
import type { RegisteredCircuit } from "../src/api/circuits.ts";

/** The flags of `troika circuits add`. Paths are relative to the current directory. */
export interface CircuitFiles {
  readonly wasm?: string | undefined;
  /** Calculate witnesses with the command in the pool's provers file, instead of with `wasm`. */
  readonly "native-witness"?: boolean | undefined;
  readonly zkey?: string | undefined;
  /** The circuit's symbol file. Defaults to a `NAME.sym` near the other files. */
  readonly sym?: string | undefined;
  readonly key?: string | undefined;
  /** The public inputs in declaration order, such as `a,b[3]`. Use this instead of `sym`. */
  readonly public?: string | undefined;
  readonly unchecked?: boolean | undefined;
  readonly context?: string | undefined;
  readonly setup?: string | undefined;
  readonly "sealed-only"?: boolean | undefined;
  /** A gnark verifying key. Use this instead of `wasm` and `zkey`. */
  readonly gnark?: string | undefined;
  readonly outputs?: string | undefined;
  readonly "commitment-hash"?: string | undefined;
  /**
   * A compiled Noir program. Use this instead of `wasm` and `zkey`. `target` sets bb's verifier target, and
   * `crs` is the directory that contains the CRS.
   */
  readonly noir?: string | undefined;
  readonly target?: string | undefined;
  readonly crs?: string | undefined;
  readonly external?: boolean | undefined;
  /** The path of a JSON circuit definition. Use this instead of the fields above. */
  readonly definition?: string | undefined;
  /** Additional files for prover commands, as a map from name to path. */
  readonly artifacts?: Readonly<Record<string, string>> | undefined;
}

/**
 * The command's output can be large, because it includes the verifying key, which grows with the number of
 * signals.
 */
const OUTPUT_BYTES_MAX = 16 * 2 ** 20;

export async function addCircuit(
  cluster: { readonly url: string; readonly token: string | undefined },
  name: string,
  { definition, artifacts = {}, ...fields }: CircuitFiles,
): Promise<RegisteredCircuit> {
  const flags = Object.entries(fields).flatMap(([flag, value]) => {
    if (typeof value === "string") return `--${flag}=${value}`;
    return value ? `--${flag}` : [];
  });
  const args = [
    ...["circuits", "add", "--json", `--url=${cluster.url}`, ...flags],
    ...Object.entries(artifacts).map(([file, path]) => `--artifact=${file}=${resolve(path)}`),
    ...["--", name, ...(definition === undefined ? [] : [`@${definition}`])],
  ];
  // Clear npm's `INIT_CWD`, or the command would resolve relative paths against it.
  const env = { ...process.env, TROIKA_TOKEN: cluster.token ?? "", TROIKA_TOKEN_FILE: "", INIT_CWD: "" };
  const options = { env, maxBuffer: OUTPUT_BYTES_MAX };
  try {
    const { stdout } = await promisify(execFile)(process.execPath, [...LAUNCHER, ...args], options);
    return JSON.parse(stdout);
  } catch (cause) {
    const { stderr = "" } = cause as { readonly stderr?: string };
    throw new Error(
      /^troika: (?!warning)(.*)/m.exec(stderr)?.[1] ?? `Couldn't register ${name}: ${stderr.trim()}`,
      { cause },
    );
  }
}

/** Registers a circuit from local files. The command does it in a process of its own, so that no GPL code is loaded into the test. */
import { execFile } from "node:child_process";
import { resolve } from "node:path";
import { promisify } from "node:util";
import { LAUNCHER } from "../process/installation.ts";
import type { RegisteredCircuit } from "../src/api/circuits.ts";

/** The flags of `troika circuits add`. Paths are relative to the current directory. */
export interface CircuitFiles {
  readonly wasm?: string;
  /** Instead of `wasm`: the pool runs the witness command of its provers file. */
  readonly "native-witness"?: boolean;
  readonly zkey?: string;
  /** The default is `NAME.sym` near the other files. */
  readonly sym?: string;
  readonly key?: string;
  /** Instead of `sym`: the public inputs in order of declaration, like `a,b[3]`. */
  readonly public?: string;
  readonly unchecked?: boolean;
  readonly context?: string;
  readonly setup?: string;
  /** Instead of `wasm` and `zkey`: a verifying key of gnark. */
  readonly gnark?: string;
  readonly outputs?: string;
  readonly "commitment-hash"?: string;
  /** Instead of `wasm` and `zkey`: a compiled Noir program, with bb's verifier target and a folder with the CRS. */
  readonly noir?: string;
  readonly target?: string;
  readonly crs?: string;
  readonly external?: boolean;
  /** Instead of the fields above: the path of a definition in JSON. */
  readonly definition?: string;
  /** More files for commands, as paths by name. */
  readonly artifacts?: Readonly<Record<string, string>>;
}

/** The answer has the verifying key, which grows with the signals. */
const ANSWER_BYTES_MAX = 16 * 2 ** 20;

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
  // The command would take paths as relative to `INIT_CWD`, which npm sets.
  const env = { ...process.env, TROIKA_TOKEN: cluster.token ?? "", TROIKA_TOKEN_FILE: "", INIT_CWD: "" };
  const options = { env, maxBuffer: ANSWER_BYTES_MAX };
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

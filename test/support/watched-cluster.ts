/**
 * Helpers for testing `troika start --watch`. They run the command as a child process, and write circuit
 * builds in circom's directory layout.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { LAUNCHER } from "../../process/installation.ts";
import { type CircuitName, circuitFiles } from "../circuits/index.ts";
import { killOnExit } from "./children.ts";
import { freeClusterPort } from "./cluster-port.ts";
import { eventually } from "./eventually.ts";

const PRINT_MS = 240_000;

export interface Launched {
  readonly url: string;
  output(): string;
  printed(pattern: RegExp): Promise<void>;
  /** Resolves with the exit code. */
  stop(): Promise<number | null>;
}

export async function launch(
  state: string,
  flags: readonly string[],
  env: NodeJS.ProcessEnv = {},
): Promise<Launched> {
  const port = await freeClusterPort();
  const args = [...LAUNCHER, "start", "--state", state, "--port", `${port}`, "--threads", "1", ...flags];
  const child = killOnExit(spawn(process.execPath, args, { env: { ...process.env, ...env } }));
  const closed = once(child, "close");
  let output = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk) => (output += chunk));
  return {
    url: `http://localhost:${port}`,
    output: () => output,
    async printed(pattern) {
      const program = { hasExited: () => child.exitCode !== null, output: () => output };
      await eventually(`start prints ${pattern}`, () => pattern.test(output), PRINT_MS, program);
    },
    async stop() {
      child.kill("SIGINT");
      return (await closed)[0];
    },
  };
}

/**
 * Copies the test circuit `source` into `directory`, laid out as a circom build of a circuit called `name`.
 */
export function writeBuild(
  directory: string,
  name: string,
  source: CircuitName,
): Record<"wasm" | "sym" | "zkey", string> {
  const files = {
    wasm: join(directory, `${name}_js`, `${name}.wasm`),
    sym: join(directory, `${name}.sym`),
    zkey: join(directory, `${name}_final.zkey`),
  };
  mkdirSync(join(directory, `${name}_js`), { recursive: true });
  for (const kind of ["wasm", "sym", "zkey"] as const)
    writeFileSync(files[kind], readFileSync(circuitFiles(source)[kind]));
  return files;
}

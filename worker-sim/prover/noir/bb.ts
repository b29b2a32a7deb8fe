/**
 * Runs the native Barretenberg binary, bb. If its CRS directory contains too few points, bb downloads more,
 * and there is no flag to prevent that. So when a circuit has its own CRS, we count the points before running
 * any command that needs them.
 */
import { mkdir, readFile, stat, writeFile } from "node:fs/promises";
import { join, resolve } from "node:path";
import { checkAccumulator } from "../../../src/proofs/systems/noir/accumulator.ts";
import { numbersIn, RESERVED_ROWS, TARGETS, type Target } from "../../../src/proofs/systems/noir/format.ts";
import { Malformed } from "../../../src/proofs/verification/malformed.ts";
import { symbolicLink } from "../../artifacts/links.ts";
import { ProverError } from "../../failures/prover-error.ts";
import { execute } from "../../subprocess/native-program.ts";
import { asMissingFiles } from "../downloads/missing-files.ts";
import { bbPath } from "./packages.ts";

export const CRS_FILE = "bn254_g1.dat";
export const POINT_BYTES = 64;
/**
 * The CRS points needed for the polynomials that mask the witness, whose size doesn't depend on the circuit.
 */
const ZERO_KNOWLEDGE_POINTS = 512;
/**
 * The only environment variables that we forward to bb. Others could change its proving scheme or verifier
 * target.
 */
const VARIABLES = ["HOME", "CRS_PATH", "BB_SLOW_LOW_MEMORY", "BB_STORAGE_BUDGET"];

export interface BbOptions {
  readonly target: Target;
  /** Path of the compiled program. */
  readonly program: string;
  /**
   * The path of a file containing the first points of the CRS. If omitted, bb uses its default directory and
   * downloads any missing points.
   */
  readonly crs?: string | undefined;
  /** An empty working directory, which the caller must remove afterward. */
  readonly directory: string;
  readonly cores: number;
  readonly signal: AbortSignal;
}

export interface BbProof {
  readonly proof: Uint8Array;
  readonly public_inputs: readonly string[];
  readonly key: Uint8Array;
}

/**
 * Runs bb's commands for one program. On failure, each method rejects with a `ProverError` or an
 * `AbortError`.
 */
export interface Bb {
  version(): Promise<string>;
  /** Returns how many CRS points a proof needs. Rejects if the circuit's CRS has too few. */
  countPoints(): Promise<number>;
  writeKey(): Promise<Uint8Array>;
  /** Generates a proof from a witness file. If `key` is undefined, bb also computes the verifying key. */
  prove(witness: string, key: Uint8Array | undefined): Promise<BbProof>;
  /** Verifies the proof that `prove` generated. Returns why it is invalid, or undefined if it is valid. */
  rejection(): Promise<string | undefined>;
}

/**
 * Redacts numbers from bb's stderr. bb prints both sides of a failed assertion, which may be witness values.
 */
function redactNumbers(stderr: string): string {
  return stderr
    .replaceAll(/^Scheme is.*\n?| ?\(mem: [^)]*\)/gm, "")
    .replaceAll(/\b\w*\d\w*|\b[a-f]{8,}\b/gi, "…");
}

export async function openBb({ target, program, crs, directory, cores, signal }: BbOptions): Promise<Bb> {
  const at = (name: string): string => resolve(directory, name);
  // Link the program under a .json name, because bb chooses its parser by the file extension.
  await symbolicLink(resolve(program), at("program.json")).catch(asMissingFiles);
  if (crs !== undefined) {
    // Link the CRS into its own directory, because bb writes a lock file next to it.
    await mkdir(at("crs"));
    await symbolicLink(resolve(crs), join(at("crs"), CRS_FILE)).catch(asMissingFiles);
  }
  const native = {
    title: "bb",
    program: await bbPath(),
    clean: redactNumbers,
    env: {
      ...Object.fromEntries(VARIABLES.map((name) => [name, process.env[name]])),
      ...(crs !== undefined && { CRS_PATH: at("crs") }),
      HARDWARE_CONCURRENCY: String(cores),
      TMPDIR: at("."),
    },
  };
  const crsArgs = crs === undefined ? [] : ["-c", at("crs")];
  const run = (command: string, ...args: readonly string[]): Promise<string> =>
    execute(native, [command, "-t", target, ...args], signal);
  const readOutput = (name: string): Promise<Buffer> =>
    readFile(at(name)).catch((cause: unknown) => {
      throw new ProverError("no-proof", `bb didn't write its ${name} file; the disk may be full`, {
        cause,
        fault: "machine",
      });
    });

  return {
    version: () => execute(native, ["--version"], signal),
    async countPoints() {
      const [, gates] = /"circuit_size":\s*(\d+)/.exec(await run("gates", "-b", at("program.json"))) ?? [];
      if (gates === undefined) throw new ProverError("key-mismatch", "bb did not report the program's size");
      const rows = 2 ** Math.ceil(Math.log2(Number(gates) + RESERVED_ROWS));
      const needed = Math.max(rows, TARGETS[target].zero_knowledge ? ZERO_KNOWLEDGE_POINTS : 0);
      const present = crs === undefined ? needed : Math.floor((await stat(crs)).size / POINT_BYTES);
      if (present >= needed) return needed;
      const message = `the CRS has ${present} points, but the program needs ${needed} for its ${gates} gates`;
      throw new ProverError("files-missing", message);
    },
    async writeKey() {
      await run("write_vk", "-b", at("program.json"), "-o", at("."), ...crsArgs);
      return readOutput("vk");
    },
    async prove(witness, key) {
      if (key !== undefined) await writeFile(at("vk"), key);
      const keyed = key === undefined ? ["--write_vk"] : ["-k", at("vk")];
      await run(
        "prove",
        "-b",
        at("program.json"),
        "-w",
        resolve(witness),
        "-o",
        at("."),
        ...keyed,
        ...crsArgs,
      );
      return {
        proof: await readOutput("proof"),
        public_inputs: numbersIn(await readOutput("public_inputs")).map(String),
        key: key ?? (await readOutput("vk")),
      };
    },
    async rejection() {
      try {
        checkAccumulator(await readOutput("proof"));
        await run("verify", "-k", at("vk"), "-p", at("proof"), "-i", at("public_inputs"), ...crsArgs);
        return undefined;
      } catch (error) {
        if (error instanceof Malformed) return error.message;
        if (error instanceof ProverError && error.code === "exit-1") return "bb rejected the proof";
        throw error;
      }
    },
  };
}

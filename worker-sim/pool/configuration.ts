/** Reads the configuration of a pool from environment variables. */
import { randomBytes } from "node:crypto";
import { accessSync, constants, statSync } from "node:fs";
import { resolve } from "node:path";
import { addresses } from "../../process/addresses.ts";
import { SettingProblem } from "../../process/problem.ts";
import { identifier } from "../../src/api/fields.ts";
import { type ProversFile, readProversFile } from "../commands/provers-file.ts";
import { allowedMemory, type MachineLimits } from "../machine/admission-control.ts";
import { affordableThreads } from "../prover/memory-estimate.ts";
import { tokenFile } from "./connection/token-file.ts";

export interface PoolConfiguration extends MachineLimits {
  /** Addresses of routers or replicas. If one fails, the next one is used. */
  readonly urls: readonly string[];
  /** Set to false to ignore the addresses that the hosts advertise. */
  readonly learn_addresses?: false;
  readonly token?: string | (() => string);
  /** Labels that describe this pool's workers. Tasks can require specific labels. */
  readonly labels?: Readonly<Record<string, string>>;
  readonly worker_id: string;
  /** The number of proofs that run at the same time. */
  readonly threads: number;
  /**
   * The number of idle cores that one proof may use. By default, rapidsnark uses all cores, while the
   * built-in prover and snarkjs use as many as the pool has memory for.
   */
  readonly proof_cores?: number | undefined;
  /** The absolute path of rapidsnark, which proves Groth16 on BN254, and replaces snarkjs for other keys. */
  readonly rapidsnark?: string;
  /** Turns off the built-in prover's use of IFMA, or of both IFMA and AVX2, or replaces that prover with snarkjs. */
  readonly groth16_prover?: "built-in-no-ifma" | "built-in-no-avx2" | "snarkjs";
  /** How many extra tasks to lease while all threads are busy. Defaults to 1. */
  readonly prefetch?: number | undefined;
  /** Names or patterns of the circuits to prove. Defaults to all that the pool can prove. */
  readonly circuits?: readonly string[] | undefined;
  /**
   * The content of `PROVERS_FILE`: the prover commands that the pool may run, and the hosts from which it may
   * download.
   */
  readonly provers?: ProversFile | undefined;
  /** Where the files of registered circuits are kept. */
  readonly artifacts_dir?: string;
  readonly artifacts_gb?: number | undefined;
  readonly spool_dir?: string;
  /** The file with the private keys that decrypt sealed (end-to-end encrypted) tasks. */
  readonly identity_file?: string;
  readonly log_sealed_errors?: true;
  /** How long to wait for running proofs at shutdown. Defaults to one lease period. */
  readonly drain_ms?: number | undefined;
  /** If set, the pool exits after being idle for this long. */
  readonly idle_exit_ms?: number | undefined;
  /** The port for `/metrics`, or 0 to choose a free one. Metrics are disabled if omitted. */
  readonly metrics_port?: number | undefined;
  /** The address on which to serve `/metrics`. Defaults to all interfaces. */
  readonly metrics_host?: string;
}

const DEFAULT_URL = "http://localhost:8080";
const THREADS_MAX = 256;
/**
 * The limit for `DRAIN_MS`, the time to finish proofs at shutdown. It is a week, which is the longest that a
 * proof may run.
 */
const DRAIN_MS_MAX = 7 * 24 * 3_600_000;
/**
 * The lowest `IDLE_EXIT_MS`. A pool needs about a second to get its first task, so a smaller value was
 * probably meant as seconds.
 */
const IDLE_EXIT_MS_MIN = 1_000;
/**
 * The maximum number of user-defined labels. A worker can have 32 labels, and the pool adds four of its own.
 */
const LABELS_MAX = 28;
const PORT_MAX = 65_535;
const ARTIFACTS_GB_MAX = 1_000_000;

function parseInteger(name: string, text: string | undefined, min: number, max: number): number | undefined {
  if (text === undefined || text === "") return undefined;
  const value = Number(text);
  if (/^\d{1,15}$/.test(text) && value >= min && value <= max) return value;
  throw new SettingProblem(name, `is "${text}", but it must be a whole number from ${min} to ${max}.`);
}

/** Generates the default worker ID. It omits the host name, because all clients can see worker IDs. */
function randomWorkerId(): string {
  return `pool-${randomBytes(4).toString("hex")}`;
}

function circuitNames(text: string | undefined): readonly string[] | undefined {
  if (!text) return undefined;
  const names = [...new Set(text.split(",").map((name) => name.trim()))];
  const wrong = names.find((name) => !identifier.safeParse(name.replaceAll("*", "x")).success);
  if (wrong === undefined) return names;
  throw new SettingProblem("CIRCUITS", `is "${text}", but "${wrong}" isn't a valid circuit name or pattern.`);
}

function program(name: string, path: string): string {
  try {
    accessSync(path, constants.X_OK);
    if (statSync(path).isFile()) return resolve(path);
  } catch {
    // Fall through, so that an inaccessible path produces the same error as a directory.
  }
  throw new SettingProblem(name, `is "${path}", but it must be the path of an executable file.`);
}

function parseLabels(text: string): Readonly<Record<string, string>> {
  const wrong = (reason: string) => new SettingProblem("LABELS", `is "${text}", but ${reason}.`);
  const labels = new Map<string, string>();
  for (const pair of text.split(",").filter((part) => part.trim() !== "")) {
    const [, name, value] = /^([^\s="']{1,64})\s*=\s*([^=]{1,256})$/.exec(pair.trim()) ?? [];
    if (name === undefined || value === undefined) {
      throw wrong(
        "it must look like size=large,gpu=a100, with names of up to 64 and values of up to 256 characters",
      );
    }
    if (labels.has(name)) throw wrong(`${name} appears twice`);
    labels.set(name, value);
  }
  if (labels.size > LABELS_MAX) throw wrong(`it may have at most ${LABELS_MAX} labels`);
  return Object.fromEntries(labels);
}

function oneOf<Word extends string>(
  name: string,
  text: string | undefined,
  words: readonly Word[],
): Word | undefined {
  const word = words.find((each) => each === text);
  if (!text || word) return word;
  throw new SettingProblem(name, `is "${text}", but it must be ${words.join(" or ")}.`);
}

function gigabytes(name: string, text: string): number {
  if (/^\d*\.?\d+$/.test(text) && Number(text) > 0) return Number(text);
  throw new SettingProblem(name, `is "${text}", but it must be a number above 0, such as 7.5.`);
}

/**
 * Parses the pool's settings. If one is invalid, throws a `SettingProblem` that shows its value and what is
 * allowed.
 */
export function readPoolConfiguration(env: NodeJS.ProcessEnv): PoolConfiguration {
  const variable = env.TROIKA_URL ? "TROIKA_URL" : "MASTER_URL";
  const urls = addresses(variable, env.TROIKA_URL || env.MASTER_URL || DEFAULT_URL);
  const workerId = env.WORKER_ID || randomWorkerId();
  const checked = identifier.safeParse(workerId);
  if (!checked.success) {
    throw new SettingProblem("WORKER_ID", `is "${workerId}", but it ${checked.error.issues[0]?.message}.`);
  }
  const token = env.TROIKA_TOKEN_FILE ? tokenFile(env.TROIKA_TOKEN_FILE) : env.TROIKA_TOKEN;
  const groth16Prover = oneOf("GROTH16_PROVER", env.GROTH16_PROVER, [
    "built-in",
    "built-in-no-ifma",
    "built-in-no-avx2",
    "snarkjs",
  ]);
  const logsSealed = oneOf("LOG_SEALED_ERRORS", env.LOG_SEALED_ERRORS, ["on", "off"]) === "on";
  const memory = env.MEMORY_GB ? { memory_gb: gigabytes("MEMORY_GB", env.MEMORY_GB) } : {};
  const proofCores = parseInteger("PROOF_CORES", env.PROOF_CORES, 1, THREADS_MAX);
  return {
    urls,
    ...(oneOf("LEARN_ADDRESSES", env.LEARN_ADDRESSES, ["on", "off"]) === "off" && { learn_addresses: false }),
    worker_id: workerId,
    threads:
      parseInteger("CONCURRENCY", env.CONCURRENCY, 1, THREADS_MAX) ??
      affordableThreads(allowedMemory(memory), proofCores),
    proof_cores: proofCores,
    ...(env.RAPIDSNARK ? { rapidsnark: program("RAPIDSNARK", env.RAPIDSNARK) } : {}),
    ...(groth16Prover && groth16Prover !== "built-in" ? { groth16_prover: groth16Prover } : {}),
    ...(token ? { token } : {}),
    ...(env.LABELS ? { labels: parseLabels(env.LABELS) } : {}),
    max_proofs: parseInteger("MAX_PROOFS", env.MAX_PROOFS, 1, THREADS_MAX),
    ...memory,
    ...(env.SPOOL_DIR ? { spool_dir: env.SPOOL_DIR } : {}),
    ...(env.TROIKA_IDENTITY_FILE ? { identity_file: env.TROIKA_IDENTITY_FILE } : {}),
    ...(logsSealed ? { log_sealed_errors: true } : {}),
    prefetch: parseInteger("PREFETCH", env.PREFETCH, 0, THREADS_MAX),
    drain_ms: parseInteger("DRAIN_MS", env.DRAIN_MS, 0, DRAIN_MS_MAX),
    idle_exit_ms: parseInteger("IDLE_EXIT_MS", env.IDLE_EXIT_MS, IDLE_EXIT_MS_MIN, DRAIN_MS_MAX),
    circuits: circuitNames(env.CIRCUITS),
    provers: env.PROVERS_FILE ? readProversFile(env.PROVERS_FILE, env) : undefined,
    ...(env.ARTIFACTS_DIR ? { artifacts_dir: env.ARTIFACTS_DIR } : {}),
    artifacts_gb: parseInteger("ARTIFACTS_GB", env.ARTIFACTS_GB, 1, ARTIFACTS_GB_MAX),
    metrics_port: parseInteger("METRICS_PORT", env.METRICS_PORT, 0, PORT_MAX),
    ...(env.METRICS_HOST ? { metrics_host: env.METRICS_HOST } : {}),
  };
}

/** The settings of `troika pool`, and the check for misspelled ones. */

import { Problem } from "../../process/problem.ts";
import { refusalText, unknownNames } from "../../src/config/unknown-names.ts";

/**
 * The pool's environment variables and their flags. There is no flag for the token itself, because arguments
 * are visible in the process list.
 */
export const SETTINGS: readonly (readonly [variable: string, flag: string, meaning: string])[] = [
  ["TROIKA_URL", "--url <url>", "comma-separated addresses; by default the local cluster"],
  [
    "TROIKA_TOKEN_FILE",
    "--token-file <file>",
    "file containing the token; alternatively, set TROIKA_TOKEN to the token itself",
  ],
  [
    "LEARN_ADDRESSES",
    "--learn-addresses <on|off>",
    "fall back to the other hosts when no configured address responds; by default on",
  ],
  ["TROIKA_IDENTITY_FILE", "--identity <file>", "the secret keys that decrypt sealed tasks"],
  [
    "LOG_SEALED_ERRORS",
    "--log-sealed-errors <on|off>",
    "log why a sealed task failed, which may reveal its private inputs",
  ],
  ["WORKER_ID", "--worker-id <id>", "name of the worker; random by default"],
  [
    "CIRCUITS",
    "--circuits <names>",
    "prove only circuits that match these comma-separated names or patterns",
  ],
  ["LABELS", "--labels <labels>", "labels that tasks can require, such as size=large,gpu=a100"],
  [
    "PROVERS_FILE",
    "--provers-file <file>",
    "file that lists your prover commands and the hosts allowed for downloads",
  ],
  [
    "CONCURRENCY",
    "--concurrency <n>",
    "number of proving threads; by default one per core, as memory allows",
  ],
  ["PROOF_CORES", "--proof-cores <n>", "how many idle cores one proof may use; by default all"],
  [
    "RAPIDSNARK",
    "--rapidsnark <path>",
    "path to rapidsnark's prover, for Groth16 on BN254 and in place of snarkjs",
  ],
  [
    "GROTH16_PROVER",
    "--groth16-prover <name>",
    "built-in (the default), built-in-no-ifma, built-in-no-avx2 or snarkjs",
  ],
  ["PREFETCH", "--prefetch <n>", "number of tasks to fetch before a thread is free; by default 1"],
  ["MAX_PROOFS", "--max-proofs <n>", "maximum concurrent proofs across threads and commands"],
  [
    "MEMORY_GB",
    "--memory-gb <n>",
    "the pool's memory budget, excluding commands; by default 80% of the machine's memory",
  ],
  ["ARTIFACTS_DIR", "--artifacts-dir <dir>", "download cache directory; by default ~/.cache/troika"],
  ["ARTIFACTS_GB", "--artifacts-gb <n>", "size limit for cached circuit files; by default 20"],
  [
    "SPOOL_DIR",
    "--spool-dir <dir>",
    "directory for undelivered results; by default next to the download cache",
  ],
  ["DRAIN_MS", "--drain-ms <n>", "time to finish proofs after SIGTERM; by default one lease period"],
  ["IDLE_EXIT_MS", "--idle-exit-ms <n>", "exit after being idle for this long; by default never"],
  ["METRICS_PORT", "--metrics-port <port>", "serve /metrics on this port"],
  ["METRICS_HOST", "--metrics-host <host>", "address for /metrics; by default all interfaces"],
];

/**
 * Refuses an environment variable that resembles one of these settings. A running pool only warns, because it
 * must restart unattended, and other programs add to its environment.
 */
export function refuseNearMisses(env: NodeJS.ProcessEnv, settings: typeof SETTINGS = SETTINGS): void {
  const known = ["TROIKA_TOKEN", ...SETTINGS.map(([variable]) => variable)];
  // The pool sets TROIKA_CIRCUIT for its commands, so users export it to test them.
  const typo = unknownNames(env, known).find(
    ({ name, meant }) => name !== "TROIKA_CIRCUIT" && settings.some(([variable]) => variable === meant),
  );
  if (typo !== undefined) throw new Problem(`The environment variable ${refusalText(typo)}`);
}

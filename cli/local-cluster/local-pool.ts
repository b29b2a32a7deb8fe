/** Runs a local cluster's worker pool in a separate, lower-priority process. */

import { resolve } from "node:path";
import { LAUNCHER } from "../../process/installation.ts";
import { type Supervisor, supervise } from "../system/supervisor.ts";
import { HOST, type Layout, routerUrl } from "./layout.ts";
import type { Logs } from "./logs.ts";

const NICE = 10;
/** The offset of the pool's metrics port from the router's, which puts it just below the replicas' ports. */
const METRICS_PORT_OFFSET = 9;
/** When the pool stops, proofs that take longer than this are cancelled and their leases are released. */
const DRAIN_MS = 8_000;
const GRACE_MS = DRAIN_MS + 4_000;

export interface LocalPoolOptions {
  readonly root: string;
  readonly layout: Layout;
  readonly logs: Logs;
  readonly threads: number | undefined;
  /** With https, the pool trusts this certificate. */
  readonly certificateFile?: string;
  /** A directory that replaces the usual download cache and spool. */
  readonly scratch?: string;
  readonly say: (line: string) => void;
}

export function startPool({
  root,
  layout,
  logs,
  threads,
  certificateFile,
  scratch,
  say,
}: LocalPoolOptions): Supervisor {
  return supervise({
    title: "The worker pool",
    program: {
      command: process.execPath,
      args: [...LAUNCHER, "pool"],
      cwd: root,
      env: {
        ...process.env,
        TROIKA_URL: routerUrl(layout),
        // Don't pass on the user's token, which is for a different cluster. The local one doesn't use tokens.
        TROIKA_TOKEN: "",
        TROIKA_TOKEN_FILE: "",
        // The path is made absolute, because the pool runs in another directory.
        TROIKA_IDENTITY_FILE: process.env.TROIKA_IDENTITY_FILE && resolve(process.env.TROIKA_IDENTITY_FILE),
        CONCURRENCY: String(threads ?? ""),
        DRAIN_MS: String(DRAIN_MS),
        METRICS_PORT: String(layout.routerPort + METRICS_PORT_OFFSET),
        METRICS_HOST: HOST,
        ...(scratch === undefined ? {} : { ARTIFACTS_DIR: scratch, SPOOL_DIR: resolve(scratch, "spool") }),
        ...(certificateFile === undefined ? {} : { NODE_EXTRA_CA_CERTS: certificateFile }),
      },
      nice: NICE,
      grace_ms: GRACE_MS,
    },
    attach({ stdout, stderr }) {
      logs.attach(stdout, () => "pool");
      logs.attach(stderr, () => "pool");
    },
    say,
  });
}

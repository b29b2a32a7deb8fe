/** Runs a worker pool in a child process during a benchmark. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import { killOnExit } from "../test/support/children.ts";

export interface Pool {
  readonly pid: number;
  /** Stops the pool gracefully, letting it finish its running proofs. */
  close(): Promise<void>;
}

/** Starts a pool that runs up to `threads` proofs concurrently. */
export function startPool(
  url: string,
  workerId: string,
  threads = 1,
  checkout = new URL("..", import.meta.url),
  variables: NodeJS.ProcessEnv = {},
): Pool {
  const program = fileURLToPath(new URL("cli/troika.js", checkout));
  const pool = killOnExit(
    spawn(process.execPath, [program, "pool"], {
      env: {
        ...process.env,
        TROIKA_URL: url,
        CONCURRENCY: String(threads),
        WORKER_ID: workerId,
        ...variables,
      },
      stdio: ["ignore", "ignore", "inherit"],
    }),
  );
  return {
    pid: pool.pid ?? 0,
    async close() {
      if (pool.exitCode !== null || pool.signalCode !== null) return;
      const gone = once(pool, "exit");
      pool.kill("SIGTERM");
      await gone;
    },
  };
}

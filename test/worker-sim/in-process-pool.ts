/** Runs a pool inside the test process, with a short polling interval for the circuit list. */
import { createClient } from "../../src/client/index.ts";
import { readPoolConfiguration } from "../../worker-sim/pool/configuration.ts";
import { PoolMetrics } from "../../worker-sim/pool/metrics.ts";
import { createPool } from "../../worker-sim/pool/pool.ts";

export interface InProcessPool {
  /** The pool's log. Each line contains the message, followed by its fields as JSON. */
  readonly log: string[];
  stop(): Promise<void>;
}

export async function startPool(
  url: string,
  variables: NodeJS.ProcessEnv,
  artifactsBytes = 1e9,
): Promise<InProcessPool> {
  const env = { PATH: process.env.PATH, TROIKA_URL: url, CONCURRENCY: "1", DRAIN_MS: "0", ...variables };
  const log: string[] = [];
  const { TROIKA_TOKEN: token } = variables;
  const pool = await createPool({
    configuration: { ...readPoolConfiguration(env), artifacts_gb: artifactsBytes / 1e9 },
    client: createClient({ url, ...(token && { token }) }),
    metrics: new PoolMetrics(),
    log: (message, fields) => void log.push(`${message} ${JSON.stringify(fields)}`),
    env,
    read_every_ms: 500,
  });
  const running = pool.run();
  return {
    log,
    stop() {
      pool.drain();
      return running;
    },
  };
}

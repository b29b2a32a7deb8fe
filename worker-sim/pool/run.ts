/** Runs a worker pool as a process, which is configured by environment variables. */
import { fstatSync } from "node:fs";
import { Problem } from "../../process/problem.ts";
import { listenForStop } from "../../process/stop-signal.ts";
import { ignoredText, unknownNames } from "../../src/config/unknown-names.ts";
import { createPoolLog } from "../log.ts";
import { readPoolConfiguration } from "./configuration.ts";
import { connect } from "./connection/connect.ts";
import { metricsAdvice, PoolMetrics, serveMetrics } from "./metrics.ts";
import { createPool } from "./pool.ts";
import { spoolDirectory } from "./storage.ts";
import { PoolRefused } from "./worker/session.ts";

/**
 * Guesses whether the pool is running under `nohup`. We can't check whether SIGHUP is ignored, because Node
 * resets that at startup. So we check whether stdout is redirected to a file or to /dev/null.
 */
function outlivesTerminal(): boolean {
  const output = fstatSync(process.stdout.fd);
  return output.isFile() || (output.isCharacterDevice() && !process.stdout.isTTY);
}

/**
 * Runs until a signal arrives or the parent npm process exits, and then drains. A further SIGTERM or SIGINT
 * makes it exit immediately.
 *
 * @throws {Problem} If a setting is invalid or the cluster rejects this pool.
 */
export async function runPool(env: NodeJS.ProcessEnv): Promise<void> {
  // Record which environment variables the configuration reads, so that we can warn about misspelled ones.
  const known: string[] = [];
  const get = (_: unknown, name: string): string | undefined => {
    known.push(name);
    return env[name];
  };
  const configuration = readPoolConfiguration(new Proxy<NodeJS.ProcessEnv>(env, { get }));
  const { urls, token, worker_id, learn_addresses, threads, metrics_port, metrics_host } = configuration;
  const log = createPoolLog(worker_id);
  for (const unknown of unknownNames(env, known)) if (unknown.meant) log(ignoredText(unknown), {}, "warn");
  const metrics = new PoolMetrics();
  const client = await connect(
    { urls, ...(token === undefined ? {} : { token }) },
    { worker_id, learn_addresses, directory: spoolDirectory(configuration, env), log },
  );
  const pool = await createPool({ configuration, client, metrics, log, env });
  const onHangup = outlivesTerminal() ? () => log("SIGHUP ignored") : undefined;
  const stopNow = (): never => {
    log("stopped by a second signal");
    process.exit(1);
  };
  listenForStop(undefined, stopNow, onHangup).signal.addEventListener("abort", pool.drain);
  // Writes fail after the terminal has closed, and that must not crash the pool.
  for (const stream of [process.stdout, process.stderr]) stream.on("error", () => {});
  log("started", { urls: urls.join(","), threads, pid: process.pid });
  if (metrics_port !== undefined) {
    try {
      const port = await serveMetrics(
        { port: metrics_port, host: metrics_host },
        () => metrics.render(pool),
        () => pool.ready,
      );
      log("metrics", { port });
    } catch (error) {
      // Only warn, because the pool can still prove tasks without its metrics server.
      log(
        `couldn't serve metrics. ${metricsAdvice(error)}`,
        { port: metrics_port, error: String(error) },
        "warn",
      );
    }
  }
  try {
    await pool.run();
  } catch (error) {
    if (error instanceof PoolRefused) throw new Problem(error.message);
    throw error;
  }
  log("ended");
  // Exit explicitly, because open connections or threads would keep the process running.
  process.exit(0);
}

/**
 * Runs the Worker and its Durable Objects locally with `wrangler dev`, entirely offline. Restarts it if it
 * crashes or stops responding.
 */

import { rmSync, symlinkSync } from "node:fs";
import { devNull } from "node:os";
import { join } from "node:path";
import { clusterFetch } from "../../src/client/node-fetch.ts";
import { wranglerPath, wranglerProgram } from "../project/wrangler.ts";
import { restartOnClockJump } from "../system/clock-watch.ts";
import type { Supervisor } from "../system/supervisor.ts";
import { HOST, type Layout } from "./layout.ts";
import { keepResponsive } from "./liveness.ts";
import { type Logs, logOf } from "./logs.ts";

const GRACE_MS = 3_000;
/**
 * A generous timeout, because probes queue behind other requests and we must not restart a runtime that is
 * merely busy.
 */
const PROBE_TIMEOUT_MS = 20_000;
/**
 * A preload module that appends secret arguments from the environment, since any user can see a process's
 * real arguments.
 */
const ADD_SECRETS = "data:text/javascript,process.argv.push(...JSON.parse(process.env.SECRET_ARGUMENTS))";

export interface RuntimeOptions {
  readonly root: string;
  /** Path of `wrangler.toml`. */
  readonly config: string;
  readonly layout: Layout;
  readonly logs: Logs;
  /** Port of the runtime. Clients use the ports of the proxies (local-proxy.ts). */
  readonly port: number;
  /** Worker variables that must be hidden from other users on this machine. */
  readonly secrets: Readonly<Record<string, string>>;
  /** Prints a line to the terminal. */
  readonly say: (line: string) => void;
}

export function localVariables(layout: Layout): Readonly<Record<string, string>> {
  return {
    CLUSTER_ID: layout.clusterId,
    REPLICAS: String(layout.replicas),
    FAULTS: "on",
    REQUEST_LOG: "all",
    LOCAL_PORT_BASE: String(layout.members[0]?.port),
  };
}

function variableFlags(variables: Readonly<Record<string, string>>): readonly string[] {
  return Object.entries(variables).flatMap(([name, value]) => ["--var", `${name}:${value}`]);
}

/**
 * Builds the arguments for `wrangler dev`.
 * @param more Additional variables for the Worker.
 */
export function wranglerArguments(
  { config, layout, port }: Pick<RuntimeOptions, "config" | "layout" | "port">,
  more: Readonly<Record<string, string>> = {},
): readonly string[] {
  const variables = { ...localVariables(layout), ...more };
  return [
    "--no-warnings",
    wranglerProgram(),
    "dev",
    ...["--config", config],
    "--local",
    ...["--ip", HOST],
    ...["--port", String(port)],
    ...["--inspector-port", "0"],
    ...["--persist-to", layout.persistDirectory],
    ...["--show-interactive-dev-session", "false"],
    ...["--log-level", "log"],
    ...variableFlags(variables),
  ];
}

/**
 * Returns a log path that links to /dev/null, since wrangler's debug log would grow without limit. Wrangler
 * requires a name that ends in `.log`.
 */
function debugSink(layout: Layout): string {
  const path = join(layout.directory, "wrangler-debug.log");
  rmSync(path, { force: true });
  symlinkSync(devNull, path);
  return path;
}

/**
 * Returns an environment that disables wrangler's network requests for telemetry, updates and sample request
 * metadata.
 */
export function wranglerEnvironment(layout: Layout): NodeJS.ProcessEnv {
  return {
    ...process.env,
    PATH: wranglerPath(),
    NODE_OPTIONS: "",
    NO_COLOR: "1",
    FORCE_COLOR: "0",
    CI: "1",
    DO_NOT_TRACK: "1",
    WRANGLER_SEND_METRICS: "false",
    WRANGLER_SEND_ERROR_REPORTS: "false",
    WRANGLER_HIDE_BANNER: "true",
    WRANGLER_NO_SKILLS_UPDATE_PROMPTS: "true",
    WRANGLER_LOG_PATH: debugSink(layout),
    WRANGLER_REGISTRY_PATH: join(layout.directory, "registry"),
    // Changes to wrangler.toml take effect on the next start.
    WRANGLER_CI_DISABLE_CONFIG_WATCHING: "true",
    // Disable wrangler's local explorer, which would allow SQL queries on the replicas' tables without a
    // token.
    X_LOCAL_EXPLORER: "false",
    // Disable tracing, which stores about 5 kB per request and never deletes it.
    X_LOCAL_OBSERVABILITY: "false",
    CLOUDFLARE_CF_FETCH_ENABLED: "false",
    CLOUDFLARE_LOAD_DEV_VARS_FROM_DOT_ENV: "false",
  };
}

export function startRuntime(options: RuntimeOptions): Supervisor {
  const { root, layout, logs, port, secrets, say } = options;
  const args = ["--import", ADD_SECRETS, ...wranglerArguments(options)];
  const warned = new Set<string>();
  const routeLine = (line: string): string => {
    // Show configuration warnings in the terminal too. They are the only warnings with `replica=-`, because
    // they come from neither a replica nor the router.
    const [, warning] = /^time=\S+ level=warn replica=- (.*)/.exec(line) ?? [];
    if (warning !== undefined && !warned.has(warning)) {
      warned.add(warning);
      say(`warning: ${warning}`);
    }
    return logOf(line);
  };
  const supervisor = keepResponsive(
    {
      title: "The local runtime (wrangler dev)",
      program: {
        command: process.execPath,
        args,
        cwd: root,
        env: { ...wranglerEnvironment(layout), SECRET_ARGUMENTS: JSON.stringify(variableFlags(secrets)) },
        grace_ms: GRACE_MS,
      },
      attach({ stdout, stderr }) {
        logs.attach(stdout, routeLine);
        logs.attach(stderr, routeLine);
      },
      say,
    },
    () => isResponding(`http://${HOST}:${port}`),
  );
  return restartOnClockJump(supervisor, { isLocal: true });
}

async function isResponding(url: string): Promise<boolean> {
  try {
    const response = await clusterFetch()(`${url}/livez`, { signal: AbortSignal.timeout(PROBE_TIMEOUT_MS) });
    await response.body?.cancel();
    return true;
  } catch {
    return false;
  }
}

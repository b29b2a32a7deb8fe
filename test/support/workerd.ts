/**
 * Runs a cluster on plain workerd, without any development proxies. It is a single process that listens only
 * on loopback, and can be killed and restarted with the same storage.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdir, mkdtemp, rm, writeFile } from "node:fs/promises";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { workerdConfiguration } from "../../cli/server/workerd-configuration.ts";
import { bundleWorker } from "./bundle.ts";
import { killOnExit, OWN_SESSION, removeOnExit } from "./children.ts";
import { freePort } from "./ports.ts";
import { PATIENT_TIMING } from "./timing.ts";

/** The native binary. We bypass its wrapper script, so that killing the child kills workerd itself. */
const { default: WORKERD } = createRequire(import.meta.url)("workerd") as { readonly default: string };

export interface Workerd {
  readonly url: string;
  readonly pid: number;
  readonly directory: string;
  /** Every line that the Worker logged. */
  readonly logs: string[];
  /** Sends SIGKILL and waits for the process to exit. */
  kill(): Promise<void>;
  start(): Promise<void>;
  /** Replaces the Worker, effective at the next start. */
  install(entry?: URL): Promise<void>;
  /** Kills the process and deletes its storage. */
  close(): Promise<void>;
}

/**
 * Starts workerd and waits until it is listening.
 *
 * @param serving Extra arguments for `workerd serve`.
 * @param entry An entry point to use instead of the production Worker.
 * @param memoryMb A limit on the isolate's heap, buffers and WebAssembly. workerd replaces an isolate that exceeds it.
 */
export async function startWorkerd(
  variables: Readonly<Record<string, string>> = {},
  serving: readonly string[] = [],
  entry?: URL,
  memoryMb?: number,
): Promise<Workerd> {
  const directory = removeOnExit(await mkdtemp(join(tmpdir(), "troika-bench-")));
  const storage = join(directory, "storage");
  await mkdir(storage);
  const port = await freePort();
  const install = async (entry?: URL): Promise<void> => {
    const { code, wasm } = await bundleWorker(entry);
    await writeFile(join(directory, "worker.js"), code);
    for (const [name, contents] of Object.entries(wasm)) await writeFile(join(directory, name), contents);
    // Use the same settings as wrangler.toml, except for the timing and fault injection.
    const settings = {
      ...{ CLUSTER_ID: "bench", REPLICAS: "3", REQUEST_LOG: "failed", FAULTS: "on" },
      ...PATIENT_TIMING,
      ...variables,
    };
    const text = workerdConfiguration({
      sockets: [{ name: "http", address: `127.0.0.1:${port}` }],
      storage,
      variables: settings,
      wasm: Object.keys(wasm),
    });
    await writeFile(join(directory, "config.capnp"), text);
  };
  await install(entry);
  const logs: string[] = [];
  let child: ChildProcess | undefined;

  const start = async (): Promise<void> => {
    const started = killOnExit(
      spawn(WORKERD, ["serve", ...serving, join(directory, "config.capnp")], {
        stdio: ["ignore", "pipe", "pipe"],
        env: { ...process.env, ...(memoryMb && { WORKERD_ISOLATE_MEMORY_MB: `${memoryMb}` }) },
        ...OWN_SESSION,
      }),
    );
    child = started;
    const keep = (chunk: Buffer): void => {
      logs.push(
        ...chunk
          .toString()
          .split("\n")
          .filter((line) => line !== ""),
      );
    };
    started.stdout.on("data", keep);
    started.stderr.on("data", keep);
    // This polls faster than `eventually`, because a benchmark measures how long the start takes.
    const deadline = Date.now() + 60_000;
    for (;;) {
      if (started.exitCode !== null || started.signalCode !== null)
        throw new Error(`workerd ended at once: ${logs.slice(-5).join("\n")}`);
      try {
        await fetch(`http://127.0.0.1:${port}/livez`);
        return;
      } catch (error) {
        if (Date.now() > deadline) throw new Error("workerd does not listen", { cause: error });
        await new Promise((resolve) => setTimeout(resolve, 10));
      }
    }
  };
  const kill = async (): Promise<void> => {
    const running = child;
    child = undefined;
    if (!running || running.exitCode !== null || running.signalCode !== null) return;
    const gone = once(running, "exit");
    running.kill("SIGKILL");
    await gone;
  };
  await start();
  return {
    url: `http://127.0.0.1:${port}`,
    get pid() {
      return child?.pid ?? -1;
    },
    directory,
    logs,
    kill,
    start,
    install,
    close: async () => {
      await kill();
      await rm(directory, { recursive: true, force: true });
    },
  };
}

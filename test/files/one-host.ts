/**
 * Sets up loopback hosts that start as a single-host cluster. Their Worker and disk store run as they do
 * under `troika serve`.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { onTestFinished } from "vitest";
import { readSettings, readVariables } from "../../cli/host-settings/settings.ts";
import { writeConfiguration } from "../../cli/server/host-process.ts";
import { openHostStore } from "../../cli/server/host-store.ts";
import { type Client, createClient } from "../../src/client/index.ts";
import { troika } from "../cli/in-process.ts";
import { eventually } from "../cluster/harness.ts";
import { bundleWorker } from "../support/bundle.ts";
import { killOnExit } from "../support/children.ts";
import { freePort } from "../support/ports.ts";
import { PATIENT_TIMING } from "../support/timing.ts";

const { default: WORKERD } = createRequire(import.meta.url)("workerd") as { readonly default: string };

export interface RunningHost {
  readonly url: string;
  readonly client: Client;
  kill(): Promise<void>;
}

export function setVariables(directory: string, more: Readonly<Record<string, string>>): void {
  const file = join(directory, "variables.json");
  writeFileSync(file, JSON.stringify({ ...readVariables(file), ...more }));
}

/**
 * Creates a host's directory. Pass an existing host's directory as `first` to set the new host up for the
 * same cluster. Without it, the host starts a new cluster.
 */
export async function initHost(
  number = 1,
  first?: string,
): Promise<{ directory: string; node_id: string; address: string }> {
  const root = first === undefined ? mkdtempSync(join(tmpdir(), "troika one host-")) : join(first, "..");
  if (first === undefined) onTestFinished(() => rmSync(root, { recursive: true }));
  const [nodeId, address] = [`coordinator-${number}`, `http://127.0.0.1:${await freePort()}`];
  await troika("hosts", "init", root, "--name", `${nodeId}=${address}`);
  return { directory: join(root, nodeId), node_id: nodeId, address };
}

export async function runHost(directory: string): Promise<RunningHost> {
  const given = readVariables(join(directory, "variables.json"));
  const store = await openHostStore(directory, given);
  const { code, wasm } = await bundleWorker(new URL("../../src/host-worker.ts", import.meta.url));
  const worker = join(directory, "run");
  mkdirSync(worker, { recursive: true });
  for (const [name, content] of Object.entries({ "worker.js": code, ...wasm }))
    writeFileSync(join(worker, name), content);
  const url = `http://127.0.0.1:${await freePort()}`;
  const settings = { ...readSettings(directory), public: url };
  const variables = { ...PATIENT_TIMING, ...given, ...store?.variables };
  const file = writeConfiguration({ directory, settings, worker, wasm: Object.keys(wasm), variables });
  const child = killOnExit(spawn(WORKERD, ["serve", file], { stdio: "ignore" }));
  const gone = once(child, "exit");
  const kill = async (): Promise<void> => {
    child.kill("SIGKILL");
    await Promise.all([gone, store?.close()]);
  };
  onTestFinished(kill);
  await eventually("the host listens", async () => (await fetch(`${url}/livez`)).ok);
  return { url, client: createClient({ url }), kill };
}

/** Runs the current router with replicas from an older release, which a test can upgrade. */
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import type { Client } from "../../src/client/index.ts";
import { eventually } from "../cluster/harness.ts";
import { ClusterController } from "../support/cluster-controller.ts";
import { startWorkerd, type Workerd } from "../support/workerd.ts";
import { recorded } from "./recorded.ts";

const UPGRADING = fileURLToPath(new URL("../support/upgrading-worker.ts", import.meta.url));

/** Starts a cluster whose replicas run the release `version`, such as `0.3.0`. */
export async function startOlder(version: string, variables: Record<string, string> = {}): Promise<Workerd> {
  const scratch = await mkdtemp(join(tmpdir(), "troika-upgrade-"));
  try {
    await writeFile(join(scratch, "older.js"), await recorded(version, "replica.js"));
    const entry = join(scratch, "worker.ts");
    const lines = [
      `import { upgradable } from ${JSON.stringify(UPGRADING)};`,
      'import { Replica as Older } from "./older.js";',
      `export { default } from ${JSON.stringify(UPGRADING)};`,
      "export const Replica = upgradable(Older);",
    ];
    await writeFile(entry, lines.join("\n"));
    return await startWorkerd(
      { BENCH: "on", INPUT_RETENTION: "until-proved", CHECKPOINT_ENTRIES: "50", ...variables },
      [],
      pathToFileURL(entry),
    );
  } finally {
    await rm(scratch, { recursive: true });
  }
}

/** Kills all replicas, and starts them with the current code, which is the way to skip a release. */
export async function switchAll(workerd: Workerd): Promise<void> {
  await workerd.install();
  await workerd.kill();
  await workerd.start();
  await new ClusterController(workerd.url).ready();
}

/**
 * Restarts a replica with the current or the older code, and waits until it is healthy.
 */
export async function switchCode(
  url: string,
  client: Client,
  name: string,
  code: "old" | "new" = "new",
): Promise<void> {
  await fetch(`${url}/upgrade/${name}`, { method: code === "new" ? "POST" : "DELETE" });
  await client.fault(name, "reset");
  await eventually(`${name} runs the ${code} code`, async () => {
    const hasRestarted = await (await fetch(`${url}/upgrade/${name}`)).json();
    return (await client.health(name)).status === "healthy" && hasRestarted === true;
  });
}

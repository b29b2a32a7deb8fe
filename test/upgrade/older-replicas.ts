/** Runs the current router with replicas from an older release, which a test can upgrade one by one. */
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import type { Client } from "../../src/client/index.ts";
import { eventually } from "../cluster/harness.ts";
import { startWorkerd, type Workerd } from "../support/workerd.ts";
import { recorded } from "./recorded.ts";

const UPGRADING = fileURLToPath(new URL("../support/upgrading-worker.ts", import.meta.url));

/**
 * Starts a cluster whose replicas run the release `version`, such as `0.3.0`.
 *
 * @param newer An intermediate release for the replicas' first upgrade. A second upgrade then switches them to
 *   the current code.
 */
export async function startOlder(
  version: string,
  variables: Record<string, string> = {},
  newer?: string,
): Promise<Workerd> {
  const scratch = await mkdtemp(join(tmpdir(), "troika-upgrade-"));
  try {
    await writeFile(join(scratch, "older.js"), await recorded(version, "replica.js"));
    if (newer) await writeFile(join(scratch, "newer.js"), await recorded(newer, "replica.js"));
    const entry = join(scratch, "worker.ts");
    const lines = [
      `import { upgradable } from ${JSON.stringify(UPGRADING)};`,
      'import { Replica as Older } from "./older.js";',
      `export { default } from ${JSON.stringify(UPGRADING)};`,
      newer ? 'import { Replica as Newer } from "./newer.js";' : "const Newer = undefined;",
      "export const Replica = upgradable(Older, Newer);",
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

/**
 * Restarts a replica with the next version's code, or with its oldest code, and waits until it is healthy.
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

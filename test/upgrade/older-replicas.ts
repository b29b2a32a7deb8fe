/** Today's router with the replicas of an older commit, which a test upgrades one by one. */
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { startWorkerd, type Workerd } from "../support/workerd.ts";
import { recorded } from "./recorded.ts";

const UPGRADING = fileURLToPath(new URL("../support/upgrading-worker.ts", import.meta.url));

export async function startOlder(commit: string, variables: Record<string, string> = {}): Promise<Workerd> {
  const scratch = await mkdtemp(join(tmpdir(), "troika-upgrade-"));
  try {
    await writeFile(join(scratch, "older.js"), await recorded(commit, "replica.js"));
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

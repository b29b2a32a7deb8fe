/** Deploys with a modified copy of the user's configuration. */
import { rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Unstable_RawConfig as RawConfig } from "wrangler";

/**
 * Calls `use` with a temporary configuration file. We write it next to the original at `path`, so that its
 * relative paths still resolve.
 */
export async function withConfiguration(
  path: string,
  script: string,
  raw: RawConfig,
  use: (file: string) => Promise<void>,
): Promise<void> {
  const file = join(dirname(path), `.${script}.wrangler.json`);
  writeFileSync(file, JSON.stringify(raw, undefined, 2));
  try {
    await use(file);
  } finally {
    rmSync(file, { force: true });
  }
}

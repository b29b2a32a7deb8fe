import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { LAUNCHER } from "../../process/installation.ts";
import type { SealedFixture } from "./sealed-fixture.ts";

/** Runs a script that can call `troika`, with the recipient in `POOL_KEY`. */
export async function sealingShell(
  setting: SealedFixture,
  recipient: string,
  script: string,
): Promise<string> {
  const troika = [process.execPath, ...LAUNCHER].map((part) => `'${part}'`).join(" ");
  const env = { ...process.env, INIT_CWD: "", TROIKA_URL: setting.url, POOL_KEY: recipient };
  const whole = `set -euo pipefail\ntroika() { ${troika} "$@"; }\n${script}`;
  return (await promisify(execFile)("bash", ["-c", whole], { cwd: setting.at(), env })).stdout.trim();
}

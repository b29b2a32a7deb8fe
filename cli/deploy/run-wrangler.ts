/** Runs `wrangler deploy`, which prints directly to the user's terminal. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempDisposableSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Problem } from "../../process/problem.ts";
import { wranglerPath, wranglerProgram } from "../project/wrangler.ts";
import { deployedRoutes } from "./wrangler-output.ts";

/**
 * Runs `wrangler deploy` with the given arguments, and returns the deployed routes, such as
 * `queue.example.com (custom domain)`.
 */
export type Wrangler = (args: readonly string[]) => Promise<readonly string[]>;

export function runWrangler(root: string): Wrangler {
  return async (args) => {
    using scratch = mkdtempDisposableSync(join(tmpdir(), "troika-deploy-"));
    const output = join(scratch.path, "output.ndjson");
    const wrangler = wranglerProgram();
    const child = spawn(process.execPath, ["--no-warnings", wrangler, "deploy", ...args], {
      cwd: root,
      stdio: "inherit",
      env: { ...process.env, PATH: wranglerPath(), WRANGLER_OUTPUT_FILE_PATH: output },
    });
    const [code, signal] = (await once(child, "exit")) as [number | null, string | null];
    if (code !== 0)
      throw new Problem(`wrangler failed with ${signal ?? `exit code ${code}`}. See its output above.`);
    if (args.includes("--dry-run")) return [];
    return deployedRoutes(existsSync(output) ? readFileSync(output, "utf8") : "");
  };
}

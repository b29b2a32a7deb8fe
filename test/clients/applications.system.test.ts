/**
 * Runs the applications, which follow the manual and stand in for users' programs, and the job helpers.
 * test/package/client.test.ts runs the applications for TypeScript and the snarkjs hook.
 */
import { execFile } from "node:child_process";
import { randomUUID } from "node:crypto";
import { dirname } from "node:path";
import { promisify } from "node:util";
import { describe, expect, test } from "vitest";
import { applications } from "./applications.ts";
import { BUILD_MS, buildApplication, HELPERS, hasToolchains } from "./programs.ts";
import { cluster, connect, newPath, useCluster } from "./suite.ts";

describe.skipIf(!hasToolchains)("a user's program", () => {
  useCluster({ pool: true });

  test.concurrent.for(HELPERS)("%s: proves with the job helper", async (language, context) => {
    const { submit, result } = await connect(language, context);
    const job = (action: string) => ({ input: JSON.stringify({ n: 7, do: action, nonce: randomUUID() }) });
    const id = await submit(job("describe"), language);
    expect(String(await result(id))).toContain(`${id} 7 the-key 0`);
    await expect(result(await submit(job("no-proof"), language))).rejects.toThrow("invalid-input");
  });

  const EXTENSIONS: Readonly<Record<string, string>> = { python: "py", go: "go", rust: "rs" };
  test.concurrent.for(HELPERS.flatMap((language) => applications(EXTENSIONS[language] ?? language)))(
    "the application $name works",
    { timeout: BUILD_MS },
    async (application, { expect, signal }) => {
      const cwd = dirname(newPath());
      const [program = "", ...args] = await buildApplication(cwd, application);
      const env = { ...process.env, TROIKA_URL: cluster.url, TROIKA_TOKEN: "ann", TROIKA_TOKEN_FILE: "" };
      expect((await promisify(execFile)(program, args, { cwd, env, signal })).stdout).toBe(
        application.output,
      );
    },
  );
});

/**
 * Checks backward compatibility. The applications, and the test drivers from release 0.5.0, stand in for
 * users' existing programs. They must build and run unchanged with the current clients.
 * test/package/client.test.ts runs the applications for TypeScript and the snarkjs hook.
 */
import { execFile } from "node:child_process";
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { dirname } from "node:path";
import { promisify } from "node:util";
import { describe, expect, test } from "vitest";
import type { StoredFile } from "../../src/client/index.ts";
import { applications } from "./applications.ts";
import type { DriverResponse } from "./driver.ts";
import { BUILD_MS, buildApplication, buildReleasedDrivers, HELPERS, hasToolchains } from "./programs.ts";
import { faultSequence } from "./relays.ts";
import { cluster, connect, each, newPath, SUBMISSION, unique, useCluster, writeTempFile } from "./suite.ts";

describe.skipIf(!hasToolchains)("a program written for an earlier release", () => {
  useCluster({ pool: true, build: buildReleasedDrivers });

  each(HELPERS, "submits, waits, cancels, retries and calls", async ({ relays, submit, run, ask }) => {
    relays.fail(faultSequence(SUBMISSION, "lose-answer", { status: 502 }));
    const shown = { name: "Block 7", priority: -7, tags: ["a"], deadline: "2099-01-02T03:04:05.678Z" };
    const id = await submit({ input: unique(), ...shown });
    expect(await cluster.client.tasks.get(id)).toMatchObject(shown);
    const wait = async (timeoutMs: number) =>
      (await ask({ do: "wait", id, timeout_ms: timeoutMs, path: "" })).error?.code;
    await run({ do: "cancel", id });
    expect(await wait(60_000)).toBe("cancelled");
    await run({ do: "retry", id });
    expect(await wait(200)).toBe("timeout");
    expect(await run({ do: "call", method: "POST", path: `/api/v1/tasks/${id}/cancel` })).toMatchObject({
      status: "cancelled",
    });
    expect(await run({ do: "call", method: "DELETE", path: `/api/v1/tasks/${id}` })).toBeNull();
    expect(await wait(60_000)).toBe("task-not-found");
  });

  each(HELPERS, "sends a batch and files, and saves results", async ({ run, result }) => {
    const input = unique();
    const requests = [
      { input, files: { trace: writeTempFile("a trace") } },
      { input, max_attempts: 101 },
    ];
    const [accepted, refused] = await run<DriverResponse<string>[]>({
      do: "batch",
      circuit: "echo",
      requests,
    });
    expect(refused?.error?.code).toBe("invalid-request");
    expect(String(await result(accepted?.value ?? ""))).toBe(`${input}a trace`);
    const path = newPath();
    await run({
      do: "download",
      file: await run<StoredFile>({ do: "upload", path: writeTempFile(input) }),
      path,
    });
    expect(readFileSync(path, "utf8")).toBe(input);
  });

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

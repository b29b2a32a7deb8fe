import { execFileSync } from "node:child_process";
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { circuitFiles } from "../circuits/index.ts";

test("proving threads share the CLI's compile cache, but child processes don't inherit it", () => {
  const directory = mkdtempSync(join(tmpdir(), "troika-compile-cache-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const [script, cache] = [join(directory, "prove.mjs"), join(directory, "cache")];
  const threads = new URL("../../worker-sim/prover/dispatch/threads.ts", import.meta.url);
  const job = { circuit: "mul", task_id: "task", input: { p: 2, s: 3 }, files: circuitFiles("mul") };
  // The main thread has loaded its modules before the cache is enabled, so only other threads can fill it.
  writeFileSync(
    script,
    `import { enableCompileCache } from "node:module";
    import { startThreads } from ${JSON.stringify(threads)};
    enableCompileCache(${JSON.stringify(cache)});
    const { assist, close } = startThreads(1, 1);
    await assist(${JSON.stringify({ ...job, operation: "write-witness", path: join(directory, "witness.wtns") })});
    console.log("NODE_COMPILE_CACHE" in process.env);
    await close();`,
  );
  // Pass some process-wide options. Node parses its options again for a worker thread that has its own
  // environment, and these must not keep the thread from starting.
  const flags = ["--max-old-space-size=1000", "--use-openssl-ca"];
  const env = { NODE_OPTIONS: flags.join(" ") };
  expect(execFileSync(process.execPath, [...flags, script], { env, encoding: "utf8" })).toBe("false\n");
  const files = readdirSync(cache, { recursive: true, withFileTypes: true }).filter((entry) =>
    entry.isFile(),
  );
  expect(files.length).toBeGreaterThan(50);
}, 120_000);

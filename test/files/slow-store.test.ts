/** Tests file verification on a slow store, on real workerd with a fake clock that advances on each read. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Runtime, startRuntime } from "../../testing/runtime.ts";
import { bundleWorker } from "../support/bundle.ts";
import { sha256Of } from "./support.ts";

let runtime: Runtime;
beforeAll(async () => {
  runtime = await startRuntime(await bundleWorker(new URL("slow-store-worker.ts", import.meta.url)), {});
});
afterAll(() => runtime.stop());

async function stepsOf(readMs: number, parts: number): Promise<readonly { ms: number; result: unknown }[]> {
  const sha256 = sha256Of(new Uint8Array(parts * 1_024));
  const response = await fetch(runtime.url, {
    method: "POST",
    body: JSON.stringify({ read_ms: readMs, parts, sha256 }),
  });
  return response.json() as never;
}

test("verification takes one step on a fast store, and is split into steps of under a minute on a slow store", async () => {
  expect(await stepsOf(100, 256)).toMatchObject([{ result: "matches" }]);
  const steps = await stepsOf(2_000, 256);
  expect(steps.at(-1)?.result).toBe("matches");
  expect(Math.max(...steps.map(({ ms }) => ms))).toBeLessThan(60_000);
});

test("each step verifies at least one part, however long that takes", async () => {
  const steps = await stepsOf(600_000, 3);
  expect(steps.map(({ result }) => result)).toMatchObject([{ bytes: 1_024 }, { bytes: 2_048 }, "matches"]);
});

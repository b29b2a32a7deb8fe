/** Tests how waiting commands behave while the cluster or its file store is unavailable. */
import { afterEach, expect, test, vi } from "vitest";
import { follow } from "../../cli/commands/watch.ts";
import { createClient } from "../../src/client/index.ts";
import { hangUp, respondWith, respondWithError, scriptedServer } from "../client/scripted-server.ts";

const taskId = "019b5f3a-0000-7000-8000-000000000000";
const task = { task_id: taskId, circuit: "blocks", worker_id: "gpu", max_attempts: 4 };
const completed = respondWith(200, { ...task, status: "completed" });

afterEach(() => void vi.restoreAllMocks());

/** Returns the lines that `watch` prints. */
async function watched(timeoutMs: number, ...responses: (typeof hangUp)[]) {
  const print = vi.spyOn(console, "log").mockImplementation(() => {});
  const { url } = await scriptedServer(...responses);
  await follow(createClient({ url, retry_for_ms: 0 }), {
    task_id: taskId,
    json: false,
    timeout_ms: timeoutMs,
    url,
  });
  return print.mock.calls.flat().join("\n");
}

test("watch survives an outage, and reports it once", async () => {
  const printed = await watched(60_000, hangUp, hangUp, completed);
  expect(printed.match(/cannot reach/g)).toHaveLength(1);
  expect(printed).toContain("by gpu, proof verified");
});

test("if an outage outlasts the timeout, watch says how to continue", async () => {
  await expect(watched(1, respondWithError(503, "no-leader", true))).rejects.toThrow(
    /it is no-leader.*keep waiting.*watch 019b5f3a/is,
  );
});

test("watch fails immediately on a non-retryable error", async () => {
  await expect(watched(60_000, respondWithError(403, "forbidden", false), completed)).rejects.toThrow(
    "forbidden",
  );
});

test("watch distinguishes the attempt number from the attempts that count toward the limit", async () => {
  const proving = (attempt: number, attemptsSpent: number) =>
    respondWith(200, { ...task, status: "in_progress", attempt, attempts_spent: attemptsSpent });
  const printed = await watched(60_000, proving(2, 1), proving(5, 1), completed);
  expect(printed).toContain("gpu, attempt 2 of 4");
  expect(printed).toContain("gpu, attempt 5, with 1 of 4 used");
});

test("a file transfer reports why it is retrying", async () => {
  const full = respondWithError(503, "store-failed", true);
  const opened = respondWith(200, { file_id: "f", part_bytes: 8, missing: [0], complete: false });
  const checked = respondWith(200, { complete: true });
  const { url } = await scriptedServer(
    opened,
    full,
    respondWith(200, { file_id: "f" }),
    checked,
    full,
    respondWith(200, {}, { etag: "0".repeat(64) }),
    respondWith(204, {}, { "x-request-id": "r" }),
  );
  const { files } = createClient({ url });
  const onTrouble = vi.fn();
  await files.upload(new Uint8Array(4), { onTrouble });
  expect(onTrouble.mock.calls).toEqual([["it is store-failed"]]);
  await files.read("f", { onTrouble }).next();
  expect(onTrouble).toHaveBeenCalledTimes(2);
  await files.release("f");
});

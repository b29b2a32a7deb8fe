import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { openArtifactCache } from "../../worker-sim/artifacts/cache.ts";
import type { ProofJob } from "../../worker-sim/contract/proof-job.ts";
import { fetchTaskFiles } from "../../worker-sim/prover/downloads/task-files.ts";

test("the error for a lost parent result identifies the parent and explains how to prove it again", async () => {
  const directory = await mkdtemp(join(tmpdir(), "task-files-"));
  onTestFinished(() => rm(directory, { recursive: true }));
  const parent = "019b5f3a-0000-7000-8000-00000000c41d";
  const file = { file_id: "019b5f3a-0000-4000-8000-000000000001", sha256: "0".repeat(64), bytes: 1 };
  const { files } = createClient({
    url: "http://localhost",
    fetch: async (url) =>
      String(url).includes("/result")
        ? Response.json({ task_id: parent, circuit: "part", file })
        : Response.json({ code: "file-lost", detail: "no object", retryable: false }, { status: 410 }),
  });
  const rules = { hosts: {}, loopback: true };
  const cache = await openArtifactCache({ directory, bytes_max: 1_000, rules, store: files });
  onTestFinished(() => cache.close());
  const job = { files: { left: { parent } } } as unknown as ProofJob;
  await expect(fetchTaskFiles(cache, job, directory, new AbortController().signal)).rejects.toMatchObject({
    code: "input-gone",
    fault: "task",
    message: expect.stringMatching(`^file left: .*parent ${parent}.* delete that parent and submit`),
  });
});

/** A pool's downloads, measured without the proof that would follow them. */
import { strictEqual } from "node:assert";
import { readdirSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { forEachConcurrently } from "../../src/util/concurrently.ts";
import { openArtifactCache } from "../../worker-sim/artifacts/cache.ts";
import type { ProofJob } from "../../worker-sim/contract/proof-job.ts";
import { fetchTaskFiles, INPUTS_DIRECTORY } from "../../worker-sim/prover/downloads/task-files.ts";
import { type Cost, timed } from "./costs.ts";
import { CURL_DOWNLOAD, curlDownload } from "./curl.ts";
import { fileResults } from "./results.ts";
import type { Row } from "./row.ts";
import type { Stage } from "./stage.ts";
import { storedFile } from "./transfers.ts";

async function taskFetcher(stage: Stage, files: NonNullable<ProofJob["files"]>) {
  const [directory, rules] = [join(stage.directory, "cache"), { hosts: {}, loopback: true }];
  const cache = await openArtifactCache({ directory, bytes_max: 1e10, rules, store: stage.client.files });
  stage.defer(() => cache.close());
  const { signal } = new AbortController();
  return (): Promise<Cost> =>
    cache.attempt(async (own) => {
      const cost = await timed(() => fetchTaskFiles(cache, { files } as ProofJob, own, signal));
      strictEqual(readdirSync(join(own, INPUTS_DIRECTORY)).length, Object.keys(files).length);
      return cost;
    });
}

const download: Row = {
  name: "download-pool",
  against: CURL_DOWNLOAD,
  small: 10,
  smallAt80ms: 2,
  unit: "MB",
  target: 1.5,
  async prepare(stage, size) {
    const file = await storedFile(stage, size * 1e6);
    const fetchFiles = await taskFetcher(stage, { input: file });
    return {
      ours: async () => (await fetchFiles()).cpuMs,
      baseline: async () => (await curlDownload(stage, file)).cpuMs,
    };
  },
};

const parents: Row = {
  name: "parents-pool",
  against: "the time of 16 downloads at once",
  small: 13,
  unit: "parents",
  mainLink: "80ms",
  target: 1.5,
  async prepare(stage, size) {
    const { files } = stage.client;
    const ids = (await fileResults(stage, Array(size).fill(100))).map(({ task_id }) => task_id);
    const named = Object.fromEntries(ids.map((parent, nth) => [`part_${nth}`, { parent }]));
    const fetchFiles = await taskFetcher(stage, named);
    const script = () =>
      forEachConcurrently(ids, 16, async (parent) => {
        const { file } = await files.result(parent);
        await writeFile(join(stage.directory, parent), await files.bytes(file?.file_id ?? ""));
      });
    return { ours: async () => (await fetchFiles()).ms, baseline: async () => (await timed(script)).ms };
  },
};

export const POOL_ROWS: readonly Row[] = [download, parents];

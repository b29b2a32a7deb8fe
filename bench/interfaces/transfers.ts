/** Uploads and downloads, against curl. */
import { strictEqual } from "node:assert";
import { join } from "node:path";
import type { StoredFile } from "../../src/client/index.ts";
import { timed } from "./costs.ts";
import { seededBytes } from "./inputs.ts";
import type { Row } from "./row.ts";
import type { Stage } from "./stage.ts";

const CURL = 'curl -sSf -H "Authorization: Bearer $TROIKA_TOKEN"';

/** Downloads a file with curl, hashes it and flushes it. */
async function curlDownload(stage: Stage, { file_id, sha256 }: StoredFile) {
  const script = `${CURL} -o curl.out $TROIKA_URL/api/v1/files/${file_id} && openssl sha256 -r curl.out && sync curl.out && rm curl.out`;
  const finished = await stage.run("sh", "-c", script);
  strictEqual(finished.stdout.slice(0, 64), sha256);
  return finished;
}

export const TRANSFER_ROWS: readonly Row[] = [
  {
    name: "download-javascript",
    against: "the CPU time of curl, a hash and a flush",
    small: 10,
    unit: "MB",
    target: 2,
    async prepare(stage, size) {
      const file = await stage.direct.files.upload(seededBytes(size * 1e6));
      const download = () => stage.client.files.download(file.file_id, join(stage.directory, "out"));
      return {
        ours: async () => (await timed(download)).cpuMs,
        baseline: async () => (await curlDownload(stage, file)).cpuMs,
      };
    },
  },
];

/** The baselines for transfers: short shell scripts around curl. */
import { strictEqual } from "node:assert";
import type { StoredFile } from "../../src/client/index.ts";
import type { Cost } from "./costs.ts";
import type { Stage } from "./stage.ts";

export const CURL_DOWNLOAD = "the CPU time of curl, a hash and a flush";

const PRELUDE = 'api() { curl -sSf -H "Authorization: Bearer $TROIKA_TOKEN" "$@"; }; set -euo pipefail';
const DOWNLOAD = 'api -o curl.out "$1"; openssl sha256 -r curl.out; sync curl.out; rm curl.out';
/** Sends four parts at a time, like the clients. Each curl reads its own range of the file. */
const UPLOAD = `
  sha256=$(openssl sha256 -r "$1" | cut -c-64) bytes=$(stat -c%s "$1") files=$TROIKA_URL/api/v1/files
  opened=$(api --json "{\\"sha256\\":\\"$sha256\\",\\"bytes\\":$bytes}" $files)
  [[ $opened =~ \\"file_id\\":\\"([^\\"]+) ]]; id=\${BASH_REMATCH[1]}
  [[ $opened =~ \\"part_bytes\\":([0-9]+) ]]; size=\${BASH_REMATCH[1]}
  for ((part = 0; part * size < bytes; part++)); do
    dd if="$1" bs=$size skip=$part count=1 status=none | api -X PUT --data-binary @- -H Expect: \\
      -H "Content-Type: application/octet-stream" $files/$id/parts/$part >/dev/null &
    ((part < 3)) || wait -n || true
  done
  wait
  until [[ \${checked-} == *'"complete":true'* ]]; do checked=$(api -X POST $files/$id/complete); done
  printf %s $id`;

/** Downloads a file, hashes it and flushes it. */
export async function curlDownload(
  stage: Stage,
  { file_id, sha256 }: Pick<StoredFile, "file_id" | "sha256">,
  url = `${stage.url}/api/v1/files/${file_id}`,
): Promise<Cost> {
  const finished = await stage.run("bash", "-c", `${PRELUDE}; ${DOWNLOAD}`, "bash", url);
  strictEqual(finished.stdout.slice(0, 64), sha256);
  return finished;
}

export function curlExport(stage: Stage, path: string): Promise<Cost> {
  const script = 'api -o "$1" $TROIKA_URL/api/v1/cluster/export; sync "$1"';
  return stage.run("bash", "-c", `${PRELUDE}; ${script}`, "bash", path);
}

/** Hashes a file and uploads it. The file is deleted afterward, so that the next upload stores it again. */
export async function curlUpload(stage: Stage, path: string): Promise<Cost> {
  const finished = await stage.run("bash", "-c", `${PRELUDE}; ${UPLOAD}`, "bash", path);
  await stage.direct.files.delete(finished.stdout);
  return finished;
}

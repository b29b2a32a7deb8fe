/** Uploads and downloads through each client, the CLI, a backup and plain HTTP. */
import { ok, strictEqual } from "node:assert";
import { hash } from "node:crypto";
import { once } from "node:events";
import { createReadStream, createWriteStream, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { pipeline } from "node:stream/promises";
import { downloadFiles } from "../../cli/backup/download.ts";
import type { StoredFile } from "../../src/client/index.ts";
import type { FileRecord } from "../../src/state-machine/file-records.ts";
import type { Language } from "../../test/clients/programs.ts";
import { freePort } from "../../test/support/ports.ts";
import { timed } from "./costs.ts";
import { CURL_DOWNLOAD, curlDownload, curlUpload } from "./curl.ts";
import { CLIENTS, startClient } from "./drivers.ts";
import { seededBytes } from "./inputs.ts";
import { fileResults } from "./results.ts";
import type { Row } from "./row.ts";
import type { Stage } from "./stage.ts";

export const PART_BYTES = 2 ** 24;

export async function storedFile(stage: Stage, bytes: number): Promise<StoredFile> {
  const file = await stage.direct.files.upload(seededBytes(bytes));
  stage.defer(() => stage.direct.files.delete(file.file_id));
  return file;
}

export function localFile(stage: Stage, content: Uint8Array): string {
  const path = join(stage.directory, "input");
  writeFileSync(path, content);
  return path;
}

const download = (language: Language): Row => ({
  name: `download-${language}`,
  against: CURL_DOWNLOAD,
  unit: "MB",
  ...(language === "javascript" ? { small: 10, smallAt80ms: 2, target: 2 } : { small: 2 }),
  async prepare(stage, size) {
    const [file, run] = [await storedFile(stage, size * 1e6), await startClient(stage, language)];
    return {
      ours: async () => (await run({ do: "download", file, path: join(stage.directory, "out") })).cpuMs,
      baseline: async () => (await curlDownload(stage, file)).cpuMs,
    };
  },
});

const upload = (language: Language): Row => ({
  name: `upload-${language}`,
  against: "the time of a hash and curl",
  small: 1,
  unit: "MB",
  async prepare(stage, size) {
    const [path, run] = [localFile(stage, seededBytes(size * 1e6)), await startClient(stage, language)];
    return {
      async ours() {
        const { value, ms } = await run<StoredFile>({ do: "upload", path });
        await stage.direct.files.delete(value.file_id);
        return ms;
      },
      baseline: async () => (await curlUpload(stage, path)).ms,
    };
  },
});

/** Subtracts the cost of a tiny download, because other rows measure starting a command. */
const downloadByCli: Row = {
  name: "download-cli",
  against: CURL_DOWNLOAD,
  small: 10,
  smallAt80ms: 2,
  unit: "MB",
  target: 2,
  async prepare(stage, size) {
    const results = await fileResults(stage, [size * 1e6, 100]);
    const [large, tiny] = results.toSorted((a, b) => b.file.bytes - a.file.bytes);
    ok(large && tiny);
    const save = async (id: string) => (await stage.troika("proof", id, "--out", `${id}.bin`)).cpuMs;
    // Fill Node's compile cache.
    await save(tiny.task_id);
    return {
      ours: async () => (await save(large.task_id)) - (await save(tiny.task_id)),
      baseline: async () => (await curlDownload(stage, large.file)).cpuMs,
    };
  },
};

/** Leaves out the export, which would include the files of other rows. */
const backUpFile: Row = {
  name: "download-backup",
  against: CURL_DOWNLOAD,
  small: 10,
  smallAt80ms: 2,
  unit: "MB",
  target: 2,
  async prepare(stage, size) {
    const file = await storedFile(stage, size * 1e6);
    const parts: readonly string[] = Array(Math.ceil(file.bytes / PART_BYTES)).fill("ab");
    const record = { ...file, part_bytes: PART_BYTES, parts } as unknown as FileRecord;
    const newDirectory = () => mkdtempSync(join(stage.directory, "backup-"));
    return {
      async ours() {
        const [folder, scratch, intact] = [newDirectory(), newDirectory(), new Set<string>()];
        const target = {
          folder,
          scratch,
          intact,
          lacked: new Set<string>(),
          requireSpace() {},
          async onRepair() {},
        };
        const { cpuMs } = await timed(() => downloadFiles(stage.client, [record], target));
        strictEqual(intact.size, 1);
        rmSync(folder, { recursive: true });
        return cpuMs;
      },
      baseline: async () => (await curlDownload(stage, file)).cpuMs,
    };
  },
};

/** Serves the file at `path`, and flushes each upload to a file next to it. */
async function plainServer(stage: Stage, path: string): Promise<string> {
  const server = createServer((request, response) => {
    if (request.method === "GET") createReadStream(path).pipe(response);
    else void pipeline(request, createWriteStream(`${path}.up`, { flush: true })).then(() => response.end());
  });
  const port = await freePort();
  await once(server.listen(port, "127.0.0.1"), "listening");
  stage.defer(() => server.close());
  return `http://127.0.0.1:${port}/`;
}

const HTTP = { against: "the time with a plain file server", small: 2, unit: "MB", isLocal: true };

const downloadByHttp: Row = {
  ...HTTP,
  name: "download-http",
  async prepare(stage, size) {
    const content = seededBytes(size * 1e6);
    const url = await plainServer(stage, localFile(stage, content));
    const file = await stage.direct.files.upload(content);
    stage.defer(() => stage.direct.files.delete(file.file_id));
    return {
      ours: async () => (await curlDownload(stage, file)).ms,
      baseline: async () => (await curlDownload(stage, file, url)).ms,
    };
  },
};

const uploadByHttp: Row = {
  ...HTTP,
  name: "upload-http",
  async prepare(stage, size) {
    const content = seededBytes(size * 1e6);
    const path = localFile(stage, content);
    const url = await plainServer(stage, path);
    const script = 'openssl sha256 -r "$1" && curl -sSf -H Expect: -T "$1" "$2" && openssl sha256 -r "$1.up"';
    return {
      ours: async () => (await curlUpload(stage, path)).ms,
      async baseline() {
        const { ms, stdout } = await stage.run("sh", "-c", script, "sh", path, url);
        strictEqual(stdout.split("\n")[1]?.slice(0, 64), hash("sha256", content));
        return ms;
      },
    };
  },
};

/** Repeats a row on three hosts with TLS and S3. */
function inProduction({ target: _, ...row }: Row, small: number): Row {
  return { ...row, name: `${row.name}-production`, cluster: "production", small };
}

export const TRANSFER_ROWS: readonly Row[] = [
  ...CLIENTS.map(download),
  downloadByCli,
  backUpFile,
  downloadByHttp,
  ...CLIENTS.map(upload),
  uploadByHttp,
];

export const PRODUCTION_TRANSFER_ROWS: readonly Row[] = [
  download("javascript"),
  downloadByHttp,
  upload("javascript"),
  uploadByHttp,
].map((row) => inProduction(row, Math.min(row.small, 2)));

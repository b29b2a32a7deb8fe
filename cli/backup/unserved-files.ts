/**
 * Finds files that the cluster has records of but can't serve. This can happen after an import, because an
 * export doesn't include file contents.
 */
import { type Client, ClientError } from "../../src/client/index.ts";
import { pagesOf } from "../../src/client/pages.ts";

/** Tries to read the start and end of a file, and returns the error message if that fails. */
async function failureOf({ files }: Client, fileId: string, bytes: number): Promise<string | undefined> {
  try {
    for (const offset of [0, bytes])
      for await (const _ of files.read(fileId, { offset, retry_for_ms: 0 })) break;
    return undefined;
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
    // The cluster's message includes advice, which would be repeated for every file.
    return error.code === "file-lost" ? "it is missing or damaged in the file store" : error.message;
  }
}

/**
 * Yields warnings about files that can't be downloaded. Checks every circuit's files, but samples only one
 * other file, because there can be millions.
 */
async function* failedDownloads(client: Client): AsyncGenerator<string> {
  const sample = (await client.files.list()).items.find(({ complete }) => complete);
  const missing = sample && (await failureOf(client, sample.file_id, sample.bytes));
  if (missing)
    yield `inputs and results may be missing, because file ${sample.file_id} can't be downloaded (${missing})`;
  for await (const { items } of pagesOf(client.circuits.list)) {
    for (const circuit of items) {
      if (circuit.source !== "registered") continue;
      const { name, artifacts = {} } = circuit;
      for (const [artifact, { file_id, bytes }] of Object.entries(artifacts)) {
        const failure = file_id && (await failureOf(client, file_id, bytes));
        if (!failure) continue;
        yield `circuit ${name} cannot be proved, because its file ${artifact} can't be downloaded (${failure})`;
        break;
      }
    }
  }
}

/** Yields a warning for each failed download, and then the remedy for all of them. */
export async function* unservedFiles(client: Client): AsyncGenerator<string> {
  let hasFailed = false;
  for await (const warning of failedDownloads(client)) {
    hasFailed = true;
    yield warning;
  }
  if (hasFailed) yield "to recover these files from a backup, see docs/disaster.md#restore-lost-files";
}

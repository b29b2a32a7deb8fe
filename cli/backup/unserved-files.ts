/** Finds files that the cluster has records of, but cannot serve. An export has the records without the bytes. */
import { type Client, ClientError } from "../../src/client/index.ts";
import { pagesOf } from "../../src/client/pages.ts";

/** Reads the first and the last bytes. Returns the reason if that fails. */
async function failureOf({ files }: Client, file_id: string, bytes: number): Promise<string | undefined> {
  try {
    for (const offset of [0, bytes])
      for await (const _ of files.read(file_id, { offset, retry_for_ms: 0 })) break;
    return undefined;
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
    return error.message;
  }
}

/** Yields warnings. It checks the files of all circuits, but only one of the others, which can be millions. */
export async function* unservedFiles(client: Client): AsyncGenerator<string> {
  const sample = (await client.files.list()).items.find(({ complete }) => complete);
  const missing = sample && (await failureOf(client, sample.file_id, sample.bytes));
  if (missing)
    yield `inputs and results may be missing, because file ${sample.file_id} can't be downloaded (${missing}): see docs/disaster.md#restore-lost-files`;
  for await (const { items } of pagesOf(client.circuits.list)) {
    for (const circuit of items) {
      if (circuit.source !== "registered") continue;
      const { name, artifacts = {} } = circuit;
      for (const [artifact, { file_id, bytes }] of Object.entries(artifacts)) {
        const failure = file_id && (await failureOf(client, file_id, bytes));
        if (!failure) continue;
        yield `circuit ${name} cannot be proved, because its file ${artifact} can't be downloaded (${failure}): see docs/disaster.md#restore-lost-files`;
        break;
      }
    }
  }
}

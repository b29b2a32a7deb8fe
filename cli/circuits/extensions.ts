/** The extension of a file that the command uploads. Provers such as `bb` choose a file's format by it. */
import { extname } from "node:path";
import { type Client, ClientError } from "../../src/client/index.ts";
import { FILE_EXTENSION } from "../../src/proofs/systems/fields.ts";
import type { NamedPaths } from "../connection/transfers.ts";

/** The answer is cached, so that a command with many uploads asks once. */
const answers = new WeakMap<Client, Promise<boolean>>();

/** An older cluster refuses a file with this field. If the cluster does not answer, the request with the file will say so. */
function takesExtensions(client: Client): Promise<boolean> {
  const answer =
    answers.get(client) ??
    client.session({ retry_for_ms: 0 }).then(
      ({ file_extensions }) => file_extensions === true,
      (error: unknown) => {
        if (error instanceof ClientError) return true;
        throw error;
      },
    );
  answers.set(client, answer);
  return answer;
}

/** Returns the field `extension` for a reference to this file, if the cluster accepts the extension of its name. */
export async function extensionField(client: Client, path: string): Promise<{ readonly extension?: string }> {
  const extension = extname(path);
  return FILE_EXTENSION.test(extension) && (await takesExtensions(client)) ? { extension } : {};
}

/** @param files as they were uploaded from the paths with the same names */
export async function withExtensions<File extends object>(
  client: Client,
  paths: NamedPaths,
  files: Readonly<Record<string, File>>,
): Promise<Record<string, File>> {
  const named: Record<string, File> = {};
  for (const [name, file] of Object.entries(files))
    named[name] = { ...file, ...(await extensionField(client, paths[name] ?? "")) };
  return named;
}

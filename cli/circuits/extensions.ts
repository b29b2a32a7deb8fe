/** Preserves the extensions of uploaded files, which provers such as `bb` use to detect the format. */
import { extname } from "node:path";
import { type Client, ClientError } from "../../src/client/index.ts";
import { FILE_EXTENSION } from "../../src/proofs/systems/fields.ts";
import type { NamedPaths } from "../connection/transfers.ts";

/** Caches each cluster's support for extensions, so that a command with many uploads checks only once. */
const supportCache = new WeakMap<Client, Promise<boolean>>();

/**
 * Checks whether the cluster accepts the `extension` field, which older releases reject. If the check fails,
 * we assume that it does and let the real request report the error.
 */
function supportsExtensions(client: Client): Promise<boolean> {
  const supported =
    supportCache.get(client) ??
    client.session({ retry_for_ms: 0 }).then(
      ({ file_extensions }) => file_extensions === true,
      (error: unknown) => {
        if (error instanceof ClientError) return true;
        throw error;
      },
    );
  supportCache.set(client, supported);
  return supported;
}

/**
 * Returns the `extension` field for a file reference, or an empty object if the cluster wouldn't accept it.
 */
export async function extensionField(client: Client, path: string): Promise<{ readonly extension?: string }> {
  const extension = extname(path);
  return FILE_EXTENSION.test(extension) && (await supportsExtensions(client)) ? { extension } : {};
}

/**
 * Adds an extension to each file reference.
 * @param files The uploaded files, with the same keys as `paths`.
 */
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

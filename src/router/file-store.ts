/** Selects the file store for a request, and checks that it is usable. */
import { problem, type Result } from "../api/problem.ts";
import { isOnOneHost } from "../config/file-store.ts";
import { diskStore } from "../files/disk.ts";
import { fileStoreOf, NO_STORE } from "../files/index.ts";
import { type FileStore, StoreFull } from "../files/store.ts";
import { sleep } from "../runtime/timers.ts";
import type { RequestContext } from "./route.ts";

/** The timeout for checking free space, so that a hung disk doesn't delay the overview. */
const SPACE_CHECK_MS = 1_000;
const NOT_ALONE =
  "a cluster with several hosts can't store files on one host's disk: set S3_URL, S3_ACCESS_KEY_ID and S3_SECRET_ACCESS_KEY on every host (docs/one-server.md#grow-to-three-hosts)";

/**
 * Returns a message if the file store has no space for another upload part. The router checks this itself,
 * because the replicas don't know how much space is free.
 */
export async function storeRefusals({
  configuration,
  cluster,
}: Pick<RequestContext, "configuration" | "cluster">): Promise<readonly string[]> {
  if (isOnOneHost(configuration.file_store) && cluster.names.length > 1) return [];
  const room = fileStoreOf(configuration)?.requireRoom?.(configuration.file_part_kib * 1_024);
  const error: unknown =
    room && (await Promise.race([room.catch((error: unknown) => error), sleep(SPACE_CHECK_MS)]));
  return error instanceof StoreFull ? [`their files cannot be uploaded: ${error.message}`] : [];
}

export function withRefusals<View extends { readonly refusals?: readonly string[] | undefined }>(
  view: View,
  more: readonly string[],
): View {
  return more.length === 0 ? view : { ...view, refusals: [...(view.refusals ?? []), ...more] };
}

/**
 * Returns the file store. A store that is local to this host is allowed only if the host is the cluster's
 * sole member. `replica/membership/unshared-files.ts` explains why an upload can't race with that check.
 */
export async function storeOf({ configuration, cluster, role }: RequestContext): Promise<Result<FileStore>> {
  const { file_store: settings, hosts } = configuration;
  const store =
    settings && "disk" in settings ? diskStore(settings.disk, role === "prover") : fileStoreOf(configuration);
  if (store === undefined) return { ok: false, problem: problem("no-file-store", NO_STORE) };
  if (!isOnOneHost(settings)) return { ok: true, value: store };
  const read = await cluster.read({ type: "nameable-files", file_ids: [] }, "linearizable");
  if (!read.ok) return read;
  if (read.value.sole_member !== hosts?.own)
    return { ok: false, problem: problem("no-file-store", NOT_ALONE) };
  return { ok: true, value: store };
}

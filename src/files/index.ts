/**
 * Stores file contents, which are kept out of the Raft log. Their metadata is in
 * `state-machine/file-records.ts`.
 */
import type { Configuration } from "../config/configuration.ts";
import type { StoreSettings } from "../config/file-store.ts";
import { diskStore } from "./disk.ts";
import { type Bucket, r2Store } from "./r2.ts";
import { s3Store } from "./s3.ts";
import type { FileStore } from "./store.ts";

export const NO_STORE =
  'this cluster has no file store. With wrangler, add r2_buckets = [{ binding = "FILES", bucket_name = "troika-files" }] at the top of wrangler.toml (deployments will use that bucket too). Otherwise, set S3_URL, S3_ACCESS_KEY_ID and S3_SECRET_ACCESS_KEY';

const stores = new WeakMap<StoreSettings, FileStore>();

export function fileStoreOf({
  file_store: settings,
}: Pick<Configuration, "file_store">): FileStore | undefined {
  if (settings === undefined) return undefined;
  if ("disk" in settings) return diskStore(settings.disk);
  const store =
    stores.get(settings) ?? ("s3" in settings ? s3Store(settings.s3) : r2Store(settings.r2 as Bucket));
  stores.set(settings, store);
  return store;
}

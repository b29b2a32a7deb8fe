/** A file store backed by an R2 bucket binding. */
import { type ByteRange, type Bytes, type FileStore, KEYS_MAX } from "./store.ts";

/** The methods of the platform's `R2Bucket` that the store uses. */
export interface Bucket {
  put(key: string, body: Bytes): Promise<unknown>;
  get(key: string, options?: { readonly range: ByteRange }): Promise<{ readonly body: Bytes } | null>;
  list(options: { readonly prefix: string; readonly cursor?: string }): Promise<{
    readonly objects: readonly { readonly key: string }[];
    readonly cursor?: string;
  }>;
  delete(keys: string[]): Promise<void>;
}

export function r2Store(bucket: Bucket): FileStore {
  return {
    stall_ms: 20_000,
    async put(key, body) {
      await bucket.put(key, body);
    },
    get: async (key, range) => (await bucket.get(key, range && { range }))?.body,
    async list(prefix) {
      let page = await bucket.list({ prefix });
      // A page can be empty even if more pages follow.
      while (page.objects.length === 0 && page.cursor)
        page = await bucket.list({ prefix, cursor: page.cursor });
      return page.objects.map(({ key }) => key);
    },
    async delete(keys) {
      for (let at = 0; at < keys.length; at += KEYS_MAX) await bucket.delete(keys.slice(at, at + KEYS_MAX));
    },
  };
}

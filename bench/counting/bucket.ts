/** An in-memory stand-in for an R2 bucket, which plain workerd doesn't have. It reports each billed call. */
import type { Bucket } from "../../src/files/r2.ts";
import type { Bytes } from "../../src/files/store.ts";

/** Creates an empty bucket. R2 bills puts and listings as writes (class A), and deletions are free. */
export function countingBucket(count: (meter: "bucket_writes" | "bucket_reads") => void): Bucket {
  const objects = new Map<string, Uint8Array<ArrayBuffer>>();
  return {
    async put(key, body) {
      count("bucket_writes");
      objects.set(key, new Uint8Array(await new Response(body).arrayBuffer()));
    },
    async get(key, options) {
      count("bucket_reads");
      const bytes = objects.get(key);
      if (bytes === undefined) return null;
      const { offset, length } = options?.range ?? { offset: 0, length: bytes.length };
      return { body: new Response(bytes.slice(offset, offset + length)).body as Bytes, size: bytes.length };
    },
    async head(key) {
      count("bucket_reads");
      const bytes = objects.get(key);
      return bytes === undefined ? null : { size: bytes.length };
    },
    async list({ prefix }) {
      count("bucket_writes");
      const matching = [...objects].filter(([key]) => key.startsWith(prefix));
      return { objects: matching.map(([key, { length }]) => ({ key, size: length })) };
    },
    async delete(keys) {
      for (const key of keys) objects.delete(key);
    },
  };
}

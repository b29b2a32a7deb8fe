/** A bucket of any service with the API of S3. */

import { AwsV4Signer } from "aws4fetch";
import type { S3Settings } from "../config/file-store.ts";
import { LazyTimer } from "../runtime/lazy-timer.ts";
import { log } from "../telemetry/log.ts";
import type { Bytes, FileStore } from "./store.ts";

/** How long the store may take to begin its answer to a request without a body. */
const ANSWER_MS = 30_000;
/** Objects are deleted singly, because services disagree on the checksum that a request for several objects needs. */
const DELETES_AT_ONCE = 2;
const KEEPS_VERSIONS =
  "the bucket has versioning enabled, so deleted files are only hidden. Make sure that a lifecycle rule expires noncurrent versions";

interface S3Request {
  readonly method: "GET" | "PUT" | "DELETE";
  readonly headers?: Record<string, string>;
  readonly body?: Bytes;
}

function elements(xml: string, name: string): readonly string[] {
  return Array.from(xml.matchAll(new RegExp(`<${name}>([^<]*)</${name}>`, "g")), ([, text = ""]) => text);
}

/** A bucket that no longer makes versions adds a marker too, with the id `null`. */
function isOnlyHidden({ headers }: Response): boolean {
  return headers.get("x-amz-delete-marker") === "true" && headers.get("x-amz-version-id") !== "null";
}

export function s3Store({ url, region, accessKeyId, secretAccessKey, network }: S3Settings): FileStore {
  const signing = {
    accessKeyId,
    secretAccessKey,
    region,
    service: "s3",
    cache: new Map<string, ArrayBuffer>(),
  };

  let has_warned = false;

  /** Returns undefined if there is no such object. */
  async function send(path: string, { body, ...request }: S3Request): Promise<Response | undefined> {
    const { method, headers } = await new AwsV4Signer({ ...signing, ...request, url: url + path }).sign();
    const late = new AbortController();
    const timer = new LazyTimer(() => body ?? late.abort(new Error(`no response within ${ANSWER_MS} ms`)));
    timer.set(ANSWER_MS);
    const init = { method, headers, body: body ?? null, redirect: "manual", signal: late.signal } as const;
    const response = await (network ?? globalThis).fetch(url + path, init).finally(() => timer.stop());
    if (response.ok) return response;
    // Only the code of an error is passed on, because the rest can quote the access key.
    const [code = ""] = elements(await response.text(), "Code");
    if (code === "NoSuchKey" && method !== "PUT") return undefined;
    throw new Error(`the S3 ${method} request failed with ${response.status} ${code.slice(0, 64)}`);
  }

  return {
    // The link may be slow, and the buffers of the connection hide its progress.
    stall_ms: 4 * ANSWER_MS,
    async put(key, body) {
      const headers = { "content-type": "application/octet-stream" };
      await (await send(`/${key}`, { method: "PUT", headers, body }))?.arrayBuffer();
    },
    async get(key, range) {
      const wanted = range && { range: `bytes=${range.offset}-${range.offset + range.length - 1}` };
      const response = await send(`/${key}`, { method: "GET", headers: { ...wanted } });
      return (response?.body ?? undefined) as Bytes | undefined;
    },
    async list(prefix) {
      const query = new URLSearchParams({ "list-type": "2", prefix });
      for (;;) {
        const xml = (await (await send(`?${query}`, { method: "GET" }))?.text()) ?? "";
        if (!xml.includes("<ListBucketResult")) throw new Error("S3_URL does not point to a bucket");
        const keys = elements(xml, "Key");
        const [next] = elements(xml, "NextContinuationToken");
        if (keys.length > 0 || !next) return keys;
        query.set("continuation-token", next);
      }
    },
    async delete(keys) {
      const left = keys.values();
      const deleting = Array.from({ length: DELETES_AT_ONCE }, async () => {
        for (const key of left) {
          const response = await send(`/${key}`, { method: "DELETE" });
          await response?.arrayBuffer();
          if (has_warned || response === undefined || !isOnlyHidden(response)) continue;
          has_warned = true;
          log({ level: "warn", replica: "store", message: KEEPS_VERSIONS });
        }
      });
      await Promise.all(deleting);
    },
  };
}

/** Which store has the bytes of files. */
import type { Variables } from "./variables.ts";

export interface S3Settings {
  /** The URL of the bucket, without a slash at its end. */
  readonly url: string;
  readonly region: string;
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  /** Sends the requests to the store, because the global `fetch` of plain workerd reaches no private addresses. */
  readonly network: { fetch(url: string, init: object): Promise<Response> } | undefined;
}

export type StoreSettings = { readonly s3: S3Settings } | { readonly r2: object };

export const S3_KEYS = ["S3_ACCESS_KEY_ID", "S3_SECRET_ACCESS_KEY"] as const;
export const S3_VARIABLES = ["S3_URL", ...S3_KEYS] as const;

/** Signatures name the region. Addresses of AWS have it after `s3`, and so do those of Backblaze, Wasabi and Scaleway. */
function regionOf(url: string): string {
  const named =
    /(?:^|\.)s3(?:-fips)?[.-](?:dualstack\.)?([a-z]{2}(?:-[a-z]+)+(?:-\d+)?)\.(?:[^.]+\.)?(?:amazonaws|backblazeb2|wasabisys|scw)\./;
  return named.exec(new URL(url).hostname)?.[1] ?? "us-east-1";
}

/** @param env the Worker's environment, which has the bindings */
export function storeSettings(given: Variables, env: Record<string, unknown>): StoreSettings | undefined {
  const { S3_URL: url, S3_ACCESS_KEY_ID: accessKeyId, S3_SECRET_ACCESS_KEY: secretAccessKey } = given;
  if (url !== undefined && accessKeyId !== undefined && secretAccessKey !== undefined) {
    const network = env.S3_NETWORK as S3Settings["network"];
    return { s3: { url, region: given.S3_REGION ?? regionOf(url), accessKeyId, secretAccessKey, network } };
  }
  return typeof env.FILES === "object" && env.FILES !== null ? { r2: env.FILES } : undefined;
}

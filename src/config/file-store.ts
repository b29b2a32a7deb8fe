/** Which store has the bytes of files. */
import type { Variables } from "./variables.ts";

export interface S3Settings {
  /** Of the bucket, without a slash at its end. */
  readonly url: string;
  readonly region: string;
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  /** The global `fetch` of plain workerd reaches no private addresses. */
  readonly network: { fetch(url: string, init: object): Promise<Response> } | undefined;
}

export type StoreSettings = { readonly s3: S3Settings } | { readonly r2: object };

export const S3_VARIABLES = ["S3_URL", "S3_ACCESS_KEY_ID", "S3_SECRET_ACCESS_KEY"] as const;

/** @param env has the bindings */
export function storeSettings(given: Variables, env: Record<string, unknown>): StoreSettings | undefined {
  const { S3_URL: url, S3_ACCESS_KEY_ID: accessKeyId, S3_SECRET_ACCESS_KEY: secretAccessKey } = given;
  if (url !== undefined && accessKeyId !== undefined && secretAccessKey !== undefined) {
    const network = env.S3_NETWORK as S3Settings["network"];
    return { s3: { url, region: given.S3_REGION, accessKeyId, secretAccessKey, network } };
  }
  return typeof env.FILES === "object" && env.FILES !== null ? { r2: env.FILES } : undefined;
}

/** The Worker's bindings, and the messages in its Queue. */
import { type Client, createClient, type FinishedMessage } from "troika/client";

/** The cluster sends the first kind of message, and the application sends itself the others. */
export type Check =
  Pick<FinishedMessage, "task_id"> | { readonly order: number } | { readonly erased_tag: string };

export interface Env {
  readonly DB: D1Database;
  readonly CHECKS: Queue<Check>;
  readonly TROIKA: Fetcher;
  /** The circuit for new orders, and the names of its inputs that are sent unencrypted. */
  readonly CIRCUIT: string;
  readonly PUBLIC_INPUTS: readonly string[];
  /** The pools' public key, as `troika key` prints it. */
  readonly POOL_KEY: string;
  /** A secret that contains a submitter token. A local cluster needs none. */
  readonly TROIKA_TOKEN?: string;
  /** Set only in `.dev.vars`, because a cluster without tokens accepts only requests for localhost. */
  readonly TROIKA_LOCAL_URL?: string;
}

export function troika(env: Env): Client {
  const token = env.TROIKA_TOKEN;
  // We leave retries to the Queue, because the client would resend an input whose user was erased meanwhile.
  return createClient({ binding: env.TROIKA, token, url: env.TROIKA_LOCAL_URL, retry_for_ms: 0 });
}

export function sql(env: Env, query: string, ...values: readonly unknown[]): D1PreparedStatement {
  return env.DB.prepare(query).bind(...values);
}

/** The Worker's bindings, and helpers for calling them. */
import { type Client, createClient } from "troika/client";

export interface Env {
  readonly DB: D1Database;
  readonly TROIKA: Fetcher;
  readonly CIRCUIT: string;
  readonly PUBLIC_INPUTS: readonly string[];
  readonly POOL_KEY: string;
  readonly ORDER_SECRET: string;
  readonly TROIKA_TOKEN?: string;
  readonly TROIKA_LOCAL_URL?: string;
}

export function troika(env: Env): Client {
  const token = env.TROIKA_TOKEN;
  // We leave retries to our callers, because the client would resend an input whose user was erased meanwhile.
  return createClient({ binding: env.TROIKA, token, url: env.TROIKA_LOCAL_URL, retry_for_ms: 0 });
}

export function sql(env: Env, query: string, ...values: readonly unknown[]): D1PreparedStatement {
  return env.DB.prepare(query).bind(...values);
}

/** Returns the values of a query that selects one column. */
export async function column(env: Env, query: string, ...values: readonly unknown[]): Promise<string[]> {
  return (await sql(env, query, ...values).raw<[string]>()).flat();
}

/** Runs a step for each item. A failure is logged, so that it doesn't block the others, and the cron repeats it. */
export async function each<Item>(items: Iterable<Item>, step: (item: Item) => Promise<void>): Promise<void> {
  for (const item of items) await step(item).catch((error) => console.error(`the cron will retry: ${error}`));
}

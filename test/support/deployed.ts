import type { Unstable_RawConfig as RawConfig } from "wrangler";
import type { Deployed } from "../../cli/deploy/deployed.ts";

/**
 * Returns what Cloudflare would report for a script deployed with this configuration and a `TROIKA_TOKENS`
 * secret.
 */
export function deployedAs({ vars, durable_objects }: RawConfig): Deployed {
  const replicas = (durable_objects?.bindings ?? []).map(({ name }) => name);
  return { replicas, vars: { ...vars } as Deployed["vars"], secrets: ["TROIKA_TOKENS"] };
}

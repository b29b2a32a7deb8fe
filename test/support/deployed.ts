import type { Unstable_RawConfig as RawConfig } from "wrangler";
import type { Deployed } from "../../cli/deploy/deployed.ts";

/** What Cloudflare reports of a script that was deployed with this configuration and with tokens. */
export function deployedAs({ vars, durable_objects }: RawConfig): Deployed {
  const replicas = (durable_objects?.bindings ?? []).map(({ name }) => name);
  return { replicas, vars: { ...vars } as Deployed["vars"], secrets: ["TROIKA_TOKENS"] };
}

/**
 * Derives per-script configurations from `wrangler.toml`, for a cluster that runs each replica in its own
 * Worker script (`troika`, `troika-2` and so on). Every script binds the replica classes of all scripts under
 * the same names, so a replica has the same address everywhere.
 */
import type { Unstable_RawConfig as RawConfig } from "wrangler";

export interface Script {
  readonly name: string;
  /**
   * The binding name that all scripts use for this script's replica. It also serves as the replica's address.
   */
  readonly binding: string;
}

const FIRST_BINDING = "REPLICA";

export function scriptsOf(name: string, count: number): readonly Script[] {
  return Array.from({ length: count }, (_, at) =>
    at === 0 ? { name, binding: FIRST_BINDING } : { name: `${name}-${at + 1}`, binding: `REPLICA_${at + 1}` },
  );
}

/** Formats replica addresses as a `PEERS` value. */
export function peersOf(addresses: ReadonlyMap<string, string>): string {
  return Array.from(addresses, ([replica, address]) => `${replica}=${address}`).join(",");
}

/**
 * Returns the wrangler configuration for one script.
 * @param raw The contents of `wrangler.toml`.
 * @param reached The scripts to bind. Any other than this one must already exist.
 */
export function configurationOf(
  raw: RawConfig,
  script: Script,
  reached: readonly Script[],
  vars: Readonly<Record<string, string>>,
): RawConfig {
  const { routes, route, durable_objects, ...rest } = raw;
  const others = durable_objects?.bindings?.filter(({ name }) => name !== FIRST_BINDING) ?? [];
  const bindings = reached.map(({ name, binding }) => ({
    name: binding,
    class_name: "Replica",
    ...(name === script.name ? {} : { script_name: name }),
  }));
  // Only the first script gets public addresses, because clients don't need the other routers.
  const addresses =
    script.binding === FIRST_BINDING
      ? { ...(routes === undefined ? {} : { routes }), ...(route === undefined ? {} : { route }) }
      : { workers_dev: false, preview_urls: false };
  return {
    ...rest,
    ...addresses,
    name: script.name,
    vars: { ...raw.vars, ...vars },
    durable_objects: { ...durable_objects, bindings: [...others, ...bindings] },
  };
}

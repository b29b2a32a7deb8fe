/**
 * A group whose replicas are in Worker scripts of their own: `troika`, `troika-2` and so on. Each script has a binding to the
 * replica's class in each of them, under the same names, so that a replica has one address in all scripts. The configuration of
 * each script is made from `wrangler.toml`.
 */
import type { Unstable_RawConfig as RawConfig } from "wrangler";

export interface Script {
  readonly name: string;
  /** The name under which every script binds the class of this script's replica. It is the replica's address. */
  readonly binding: string;
}

const FIRST_BINDING = "REPLICA";

export function scriptsOf(name: string, count: number): readonly Script[] {
  return Array.from({ length: count }, (_, at) =>
    at === 0 ? { name, binding: FIRST_BINDING } : { name: `${name}-${at + 1}`, binding: `REPLICA_${at + 1}` },
  );
}

/** `PEERS` for replicas at these addresses. */
export function peersOf(addresses: ReadonlyMap<string, string>): string {
  return Array.from(addresses, ([replica, address]) => `${replica}=${address}`).join(",");
}

/**
 * @param raw the content of `wrangler.toml`
 * @param reached the scripts that this one can call. A script that does not exist yet cannot be bound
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
  // Clients use the first script. The routers of the others are not needed.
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

/**
 * A network namespace for each host, with a link to one switch. The link can be cut: then all packets are lost in both directions,
 * and no connection is told. Needs Linux, root and iproute2. The machine's own network does not change.
 */
import { execFileSync } from "node:child_process";
import { undoneWithUs } from "./children.ts";

const NETWORK = "10.99.0";

export interface Links {
  /** The address of each host, which only the other hosts can reach. */
  readonly addresses: ReadonlyMap<string, string>;
  namespaceOf(host: string): string;
  /** The command that runs `command` in the network of a host, as the same process. */
  inside(host: string, command: readonly string[]): readonly string[];
  cut(host: string): void;
  restore(host: string): void;
  close(): void;
}

function ip(...args: readonly string[]): void {
  execFileSync("ip", args, { stdio: ["ignore", "ignore", "pipe"] });
}

/** Why links cannot be cut here; undefined if they can. With `CI` set, that is an error. */
export function linksMissing(): string | undefined {
  const name = `troika-${process.pid}-probe`;
  try {
    ip("netns", "add", name);
    ip("netns", "del", name);
    return undefined;
  } catch (error) {
    const how = `Network namespaces need root and iproute2: ${error instanceof Error ? error.message : String(error)}`;
    if (process.env.CI) throw new Error(how);
    return how;
  }
}

/** Drops the packets that match one of these expressions of nftables, in a namespace that {@link createLinks} has made. */
export function dropPackets(
  namespace: string,
  matches: { readonly input?: readonly string[]; readonly output?: readonly string[] },
): void {
  const chains = Object.entries(matches).map(([hook, list]) => {
    const rules = list.map((match) => `${match} drop;`).join(" ");
    return `chain ${hook} { type filter hook ${hook} priority 0; ${rules} };`;
  });
  execFileSync("nsenter", [`--net=/run/netns/${namespace}`, "nft", `table ip cut { ${chains.join(" ")} }`]);
}

export function createLinks(hosts: readonly string[]): Links {
  const prefix = `troika-${process.pid}-${crypto.randomUUID().slice(0, 4)}`;
  const [hub, namespaceOf] = [`${prefix}-switch`, (host: string) => `${prefix}-${host}`];
  const created: string[] = [];
  /** A link exists as long as the namespaces at its ends. */
  const remove = undoneWithUs(() => {
    for (const name of created.splice(0)) ip("netns", "del", name);
  });
  const create = (name: string) => {
    ip("netns", "add", name);
    created.push(name);
  };
  const addresses = new Map(hosts.map((host, at) => [host, `${NETWORK}.${at + 1}`]));
  create(hub);
  ip("-n", hub, "link", "add", "switch", "type", "bridge");
  ip("-n", hub, "link", "set", "switch", "up");
  for (const [host, address] of addresses) {
    const own = namespaceOf(host);
    create(own);
    ip("-n", hub, "link", "add", host, "type", "veth", "peer", "name", "uplink", "netns", own);
    ip("-n", hub, "link", "set", host, "master", "switch", "up");
    ip("-n", own, "address", "add", `${address}/24`, "dev", "uplink");
    for (const device of ["lo", "uplink"]) ip("-n", own, "link", "set", device, "up");
  }
  return {
    addresses,
    namespaceOf,
    inside: (host, command) => ["nsenter", `--net=/run/netns/${namespaceOf(host)}`, ...command],
    cut: (host) => ip("-n", hub, "link", "set", host, "down"),
    restore: (host) => ip("-n", hub, "link", "set", host, "up"),
    close: remove,
  };
}

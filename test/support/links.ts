/**
 * Gives each host a network namespace with a link to a shared switch. Cutting a link silently drops all
 * packets in both directions, without closing any connections. Requires Linux, root and iproute2, and doesn't
 * affect the machine's own network.
 */
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { existsSync, mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { killOnExit, removeOnExit, runOnExit } from "./children.ts";
import { eventually } from "./eventually.ts";

const NETWORK = "10.99.0";

export interface Links {
  /** The address of each host, which only the other hosts can reach. */
  readonly addresses: ReadonlyMap<string, string>;
  namespaceOf(host: string): string;
  /** Wraps `command` so that it runs in the host's network namespace, without an intermediate process. */
  inside(host: string, command: readonly string[]): readonly string[];
  cut(host: string): void;
  restore(host: string): void;
  /**
   * Adds latency to all links. It can be called only once, and requires Debian's vde-switch and
   * vde-wirefilter.
   */
  delay(roundTripMs: number): Promise<void>;
  /**
   * Limits each host's bandwidth in both directions. Packets that would be queued for longer than `queueMs`
   * are dropped.
   */
  throttle(mbitPerS: number, queueMs: number): void;
  close(): void;
}

function ip(...args: readonly string[]): void {
  execFileSync("ip", args, { stdio: ["ignore", "ignore", "pipe"] });
}

/**
 * Returns the reason why network namespaces are unavailable, or undefined if they work. In CI, it throws the
 * reason instead.
 */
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

/**
 * Drops packets that match any of the given nftables expressions, in a namespace created by {@link
 * createLinks}.
 */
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

/**
 * Adds latency by inserting wirefilter between a host's link and the switch. Unlike netem, it needs no kernel
 * module.
 */
async function delayLink(
  hub: string,
  link: string,
  nth: number,
  ms: number,
  started: ChildProcess[],
): Promise<void> {
  const [near, far, bridge] = [`near${nth}`, `far${nth}`, `bridge${nth}`];
  const sockets = join(removeOnExit(mkdtempSync(join(tmpdir(), "troika-link-"))), "hub");
  // Keep stdin open, because both programs exit when it closes.
  const start = (...command: readonly string[]): void => {
    const inside = [`--net=/run/netns/${hub}`, ...command];
    started.push(killOnExit(spawn("nsenter", inside, { stdio: ["pipe", "ignore", "ignore"] })));
  };
  ip("-n", hub, "link", "add", bridge, "up", "type", "bridge");
  for (const [tap, master] of [
    [near, bridge],
    [far, "switch"],
  ] as const) {
    ip("-n", hub, "tuntap", "add", tap, "mode", "tap");
    ip("-n", hub, "link", "set", tap, "master", master, "up");
  }
  start("vde_switch", "--hub", "--tap", near, "--sock", sockets);
  await eventually("vde_switch is running (install vde-switch and vde-wirefilter)", () =>
    existsSync(join(sockets, "ctl")),
  );
  start("wirefilter", "-v", `${sockets}:tap://${far}`, "-d", String(ms));
  ip("-n", hub, "link", "set", link, "master", bridge);
}

export function createLinks(hosts: readonly string[]): Links {
  const prefix = `troika-${process.pid}-${crypto.randomUUID().slice(0, 4)}`;
  const [hub, namespaceOf] = [`${prefix}-switch`, (host: string) => `${prefix}-${host}`];
  const created: string[] = [];
  const filters: ChildProcess[] = [];
  /** Deleting the namespaces also removes the links between them. */
  const remove = runOnExit(() => {
    for (const filter of filters) filter.kill("SIGKILL");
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
    async delay(roundTripMs) {
      // Each link adds a quarter of the delay, because a round trip crosses both hosts' links twice.
      const delayed = hosts.map((host, at) => delayLink(hub, host, at, roundTripMs / 4, filters));
      await Promise.all(delayed);
    },
    throttle(mbitPerS, queueMs) {
      const limit = ["root", "tbf", "rate", `${mbitPerS}mbit`, "burst", "16kb", "latency", `${queueMs}ms`];
      for (const host of hosts) {
        execFileSync("tc", ["-n", namespaceOf(host), "qdisc", "replace", "dev", "uplink", ...limit]);
        execFileSync("tc", ["-n", hub, "qdisc", "replace", "dev", host, ...limit]);
      }
    },
    close: remove,
  };
}

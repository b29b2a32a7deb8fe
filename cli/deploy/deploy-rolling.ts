/**
 * Performs a rolling deployment, one script at a time. Before each script, we wait until all replicas are
 * healthy and transfer leadership to a replica in another script. Afterward, any replicas that share a script
 * are moved to unused scripts, one at a time.
 */
import { randomUUID } from "node:crypto";
import type { Unstable_RawConfig as RawConfig } from "wrangler";
import { configurationOf, peersOf, type Script, scriptsOf } from "../worker/scripts.ts";
import { deployedPeers, type Layout } from "./layout.ts";
import type { RunningGroup } from "./running-group.ts";
import { withConfiguration } from "./temporary-configuration.ts";

export interface RollingOptions extends Layout {
  /** The content of `wrangler.toml`, and its path. */
  readonly raw: RawConfig;
  readonly path: string;
  readonly cluster_id: string;
  /** The running cluster, or undefined if it doesn't exist yet. */
  readonly group: RunningGroup | undefined;
  /** If true, wrangler only validates the configurations and deploys nothing. */
  readonly dry: boolean;
  /** Runs `wrangler deploy` with these arguments. */
  readonly wrangler: (args: readonly string[]) => Promise<void>;
  readonly say: (line: string) => void;
}

/**
 * Makes the script's replica restart immediately. By default, a busy one keeps running the old code for
 * minutes.
 */
const IMMEDIATE_UPDATE_ARGS = ["--durable-objects-code-update-mode", "immediate"];

export async function deployRolling(options: RollingOptions): Promise<void> {
  const { raw, replicas, group, dry, say } = options;
  const scripts = scriptsOf(raw.name ?? "troika", replicas);
  // A binding's target script must exist, so first create the missing scripts without bindings to each other.
  // Existing scripts keep theirs.
  const missing = scripts.filter(({ name }) => !options.existing.get(name)?.replicas.length);
  if (group === undefined) {
    // Set PEERS even on scripts that can't call the others yet. Otherwise each would bootstrap its own
    // cluster.
    const usual = peersOf(new Map(scripts.map(({ binding }, at) => [`coordinator-${at + 1}`, binding])));
    const vars = { PEERS: deployedPeers(options, options.cluster_id) ?? usual };
    if (!dry) for (const script of missing) await send(options, script, [script], vars);
    for (const script of scripts) await send(options, script, scripts, vars);
    return;
  }
  await group.healthy();
  const addresses = await memberAddresses(group);
  const vars = { PEERS: peersOf(addresses) };
  for (const script of missing) await send(options, script, [script], vars);
  await deployEach(options, group, scripts);
  const moved = await spread(group, scripts, say);
  // Redeploy after a move, because routers take their initial replica addresses from the configuration.
  if (moved) await deployEach(options, group, scripts);
}

/** The address of each member. */
async function memberAddresses(group: RunningGroup): Promise<ReadonlyMap<string, string>> {
  const { members } = await group.view();
  return new Map(members.map(({ node_id, address }) => [node_id, address ?? "REPLICA"]));
}

/** Deploys each script in turn. The leader's goes last, so that we transfer leadership only once. */
async function deployEach(
  options: RollingOptions,
  group: RunningGroup,
  scripts: readonly Script[],
): Promise<void> {
  const addresses = await memberAddresses(group);
  const vars = { PEERS: peersOf(addresses), DEPLOYMENT: randomUUID() };
  const { leader } = await group.view();
  const leading = addresses.get(leader ?? "");
  const inOrder = scripts.toSorted((a, b) => Number(a.binding === leading) - Number(b.binding === leading));
  for (const script of inOrder) {
    const { leader: now } = await group.view();
    const successor = [...addresses].find(([, address]) => address !== script.binding)?.[0];
    if (addresses.get(now ?? "") === script.binding && successor !== undefined) {
      await group.handOver(successor);
      options.say(`${successor} is now the leader`);
    }
    await send(options, script, scripts, vars);
    const restarted = [...addresses].flatMap(([name, address]) => (address === script.binding ? [name] : []));
    await group.healthy(vars.DEPLOYMENT, restarted);
  }
}

/** Moves replicas from shared scripts into empty ones, and returns whether any were moved. */
async function spread(
  group: RunningGroup,
  scripts: readonly Script[],
  say: RollingOptions["say"],
): Promise<boolean> {
  let moved = false;
  for (const [at, { name, binding }] of scripts.entries()) {
    const addresses = [...(await memberAddresses(group))];
    if (addresses.some(([, address]) => address === binding)) continue;
    const colocated = addresses.filter(
      ([, address], nth) => addresses.findIndex(([, other]) => other === address) !== nth,
    );
    const [replica] = colocated.find(([member]) => member === `coordinator-${at + 1}`) ?? colocated[0] ?? [];
    if (replica === undefined) continue;
    await group.move(replica, binding);
    await group.healthy();
    say(`${replica} has moved to ${name}`);
    moved = true;
  }
  return moved;
}

async function send(
  { raw, path, dry, wrangler, say }: RollingOptions,
  script: Script,
  reached: readonly Script[],
  vars: Readonly<Record<string, string>>,
): Promise<void> {
  await withConfiguration(path, script.name, configurationOf(raw, script, reached, vars), (file) =>
    wrangler(["--config", file, ...IMMEDIATE_UPDATE_ARGS]),
  );
  if (!dry) say(`${script.name} is deployed`);
}

/**
 * Deploys the scripts of a group one after the other: each only when all replicas work, and after leadership was handed to a replica
 * in another script. A group whose replicas share a script is then spread: one replica after the other moves to a script without any.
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
  /** The group is undefined if it does not exist yet. */
  readonly group: RunningGroup | undefined;
  /** Nothing is deployed: wrangler only checks the configurations. */
  readonly dry: boolean;
  /** Runs `wrangler deploy` with these arguments. */
  readonly wrangler: (args: readonly string[]) => Promise<void>;
  readonly say: (line: string) => void;
}

/** Restarts the replica of the script at once. By default a busy one keeps its old code for minutes. */
const AT_ONCE = ["--durable-objects-code-update-mode", "immediate"];

export async function deployRolling(options: RollingOptions): Promise<void> {
  const { raw, replicas, group, dry, say } = options;
  const scripts = scriptsOf(raw.name ?? "troika", replicas);
  // A script can be bound to another one only when that exists. One that exists keeps its bindings.
  const missing = scripts.filter(({ name }) => !options.existing.get(name)?.replicas.length);
  if (group === undefined) {
    // Also a script that cannot call the others yet must know where they are: it would bootstrap a group of its own.
    const usual = peersOf(new Map(scripts.map(({ binding }, at) => [`coordinator-${at + 1}`, binding])));
    const vars = { PEERS: deployedPeers(options, options.cluster_id) ?? usual };
    if (!dry) for (const script of missing) await send(options, script, [script], vars);
    for (const script of scripts) await send(options, script, scripts, vars);
    return;
  }
  await group.healthy();
  const places = await placesOf(group);
  const vars = { PEERS: peersOf(places) };
  for (const script of missing) await send(options, script, [script], vars);
  await deployEach(options, group, scripts);
  const moved = await spread(group, scripts, say);
  // Routers start with the addresses of their configuration.
  if (moved) await deployEach(options, group, scripts);
}

/** The address of each member. */
async function placesOf(group: RunningGroup): Promise<ReadonlyMap<string, string>> {
  const { members } = await group.view();
  return new Map(members.map(({ node_id, address }) => [node_id, address ?? "REPLICA"]));
}

/** The script with the leader comes last, so that leadership is handed over only once. */
async function deployEach(
  options: RollingOptions,
  group: RunningGroup,
  scripts: readonly Script[],
): Promise<void> {
  const places = await placesOf(group);
  const vars = { PEERS: peersOf(places), DEPLOYMENT: randomUUID() };
  const { leader } = await group.view();
  const leading = places.get(leader ?? "");
  const inOrder = scripts.toSorted((a, b) => Number(a.binding === leading) - Number(b.binding === leading));
  for (const script of inOrder) {
    const { leader: now } = await group.view();
    const successor = [...places].find(([, address]) => address !== script.binding)?.[0];
    if (places.get(now ?? "") === script.binding && successor !== undefined) {
      await group.handOver(successor);
      options.say(`${successor} is now the leader`);
    }
    await send(options, script, scripts, vars);
    const restarted = [...places].flatMap(([name, address]) => (address === script.binding ? [name] : []));
    await group.healthy(vars.DEPLOYMENT, restarted);
  }
}

/** Moves replicas out of scripts that have several into those that have none. Returns whether there were any. */
async function spread(
  group: RunningGroup,
  scripts: readonly Script[],
  say: RollingOptions["say"],
): Promise<boolean> {
  let moved = false;
  for (const [at, { name, binding }] of scripts.entries()) {
    const places = [...(await placesOf(group))];
    if (places.some(([, address]) => address === binding)) continue;
    const colocated = places.filter(
      ([, address], nth) => places.findIndex(([, other]) => other === address) !== nth,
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
    wrangler(["--config", file, ...AT_ONCE]),
  );
  if (!dry) say(`${script.name} is deployed`);
}

/** The operator's moves: managing circuits and tokens, and restoring a backup. */
import { tokenEntryOf } from "../support/tokens.ts";
import { CIRCUITS, type Circuit, type ModelState, TENANTS, type Tenant } from "./model.ts";
import type { RestoreTarget } from "./site.ts";
import { registerWorkers } from "./workers.ts";
import type { Move, World } from "./world.ts";

async function addCircuit({ site, model, keyHashes }: World, circuit: Circuit): Promise<void> {
  const { vk_hash } = await site.operator.circuits.put(circuit, { system: "external" });
  keyHashes.set(circuit, vk_hash);
  model.state.retired.delete(circuit);
}

/** Gives the tenant a new token. Any earlier one stops working immediately. */
async function issueToken(world: World, tenant: Tenant): Promise<void> {
  const { tokens } = world.model.state;
  const token = world.unique(`token-of-${tenant}`);
  const { sha256 } = tokenEntryOf(tenant, "submitter", undefined, token);
  const rotation = tokens.has(tenant) && { overlap_ms: 0 };
  await world.site.operator.tokens.put(tenant, { sha256, role: "submitter", ...rotation });
  tokens.set(tenant, token);
}

export const setUp: Move = async (world) => {
  await world.site.ready();
  for (const circuit of CIRCUITS) await addCircuit(world, circuit);
  for (const tenant of TENANTS) await issueToken(world, tenant);
  await registerWorkers(world);
};

export const rotateToken: Move = async (world) => {
  const tenant = world.random.pick(TENANTS);
  world.note("rotate a token", tenant);
  await issueToken(world, tenant);
};

export async function resume({ site, model }: World, circuit: Circuit): Promise<void> {
  await site.operator.circuits.resume(circuit);
  model.state.paused.delete(circuit);
}

/** Pauses or retires a circuit, or returns it to service. At most one is out of service at a time. */
export const changeCircuit: Move = async (world) => {
  const { random } = world;
  const { paused, retired } = world.model.state;
  const [circuit = random.pick(CIRCUITS)] = [...retired, ...paused];
  if (retired.has(circuit)) {
    world.note("register a retired circuit", circuit);
    await addCircuit(world, circuit);
    await registerWorkers(world);
  } else if (paused.has(circuit) && random.chance(0.8)) {
    world.note("resume a circuit", circuit);
    await resume(world, circuit);
  } else {
    const action = random.pick(["pause", "retire"] as const);
    world.note(`${action} a circuit`, circuit);
    await world.site.operator.circuits[action](circuit);
    (action === "pause" ? paused : retired).add(circuit);
  }
};

/** Backs up the cluster, and returns the state to which a restore must return. */
export async function backUp(world: World): Promise<ModelState> {
  world.note("back up");
  await world.site.backUp();
  return structuredClone(world.model.state);
}

export async function restore(world: World, saved: ModelState, into: RestoreTarget): Promise<void> {
  world.note(`restore into ${into}`);
  await world.site.restore(into);
  world.model.state = saved;
  for (const lease of saved.leases) lease.isRestored = true;
  for (const service of Object.values(world.services)) service.restart();
  await registerWorkers(world);
}

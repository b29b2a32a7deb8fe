/**
 * `circuits add --dry-run`: what a registration would say, without taking the name. A name cannot be given back, because routers and
 * pools keep a definition by its name, and would check and prove the tasks of a new circuit with the old one.
 */
import { tmpdir } from "node:os";
import { Problem } from "../../process/problem.ts";
import type { RegisteredCircuit } from "../../src/api/circuits.ts";
import { identifier } from "../../src/api/fields.ts";
import { ignoring } from "../../src/client/errors.ts";
import type { Client } from "../../src/client/index.ts";
import { isReservedName } from "../../src/proofs/index.ts";
import { type CircuitDefinition, immutablePart, vkHash } from "../../src/proofs/registered/index.ts";
import type { NamedPaths } from "../connection/transfers.ts";
import { checked } from "./define.ts";
import { requireStore, unpublished } from "./publish.ts";
import { openSource } from "./source.ts";

export async function describeAll(
  client: Client,
  paths: NamedPaths,
): Promise<Record<string, ReturnType<typeof unpublished>>> {
  const files: Record<string, ReturnType<typeof unpublished>> = {};
  for (const [name, path] of Object.entries(paths)) {
    await requireStore(client);
    files[name] = unpublished(await openSource(path, tmpdir()));
  }
  return files;
}

/** Every release refuses this name, after it has checked the token, the form, its verifiers and its file store. */
const RESERVED = "batch";

async function askCluster(client: Client, definition: unknown): Promise<void> {
  await client.circuits.put(RESERVED, definition as CircuitDefinition).catch(ignoring("circuit-exists"));
}

/** @throws {Problem} for what the cluster would refuse */
export async function dryRun(client: Client, name: string, body: unknown): Promise<RegisteredCircuit> {
  const named = identifier.safeParse(name);
  if (!named.success) throw new Problem(`The circuit's name ${named.error.issues[0]?.message}.`);
  await askCluster(client, body);
  const { definition, check } = checked(name, body);
  const vk_hash = vkHash(definition);
  const known = await client.circuits.get(name).catch(ignoring("circuit-unknown"));
  // Only the cluster knows the hash of a file that is named by its id.
  const isComparable = Object.values(definition.artifacts).every(({ sha256 }) => sha256);
  const differs = (other: object): boolean =>
    isComparable && immutablePart(other as CircuitDefinition) !== immutablePart(definition);
  if (known?.source === "built-in" || isReservedName(name))
    throw new Problem(
      `"${name}" is ${known ? "a built-in circuit" : "a reserved name"}. Choose another name, such as ${name}-v1.`,
    );
  if (known && (known.system === undefined || known.vk_hash !== vk_hash || differs(known)))
    throw new Problem(
      `${name} already exists with a different ${known.vk_hash === vk_hash ? "definition" : "key"}. Use a new name.`,
    );
  const taken =
    known && !isComparable
      ? [
          `${name} already exists with this key, so registering it succeeds only if its files are unchanged too.`,
        ]
      : [];
  const findings = { binds: [...check.binds], warnings: [...check.warnings, ...taken] };
  return { source: "registered", name, vk_hash, ...definition, ...findings } as RegisteredCircuit;
}

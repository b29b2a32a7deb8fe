/** Helpers for the file tests: deterministic file contents, test tokens and leases. */
import { createHash } from "node:crypto";
import type { LeaseOffer } from "../../src/api/workers.ts";
import type { Client, StoredFile } from "../../src/client/index.ts";

export function seededBytes(seed: string, size: number): Uint8Array {
  return new Uint8Array(createHash("shake128", { outputLength: size }).update(seed).digest());
}

export function sha256Of(bytes: Uint8Array | string): string {
  return createHash("sha256").update(bytes).digest("hex");
}

/** Returns an upload as the cluster shows it in tasks and circuits, which don't store the name of its hold. */
export function withoutHold({ hold: _, ...file }: StoredFile): StoredFile {
  return file;
}

export async function hashOfStored(client: Client, fileId: string): Promise<string> {
  const hash = createHash("sha256");
  for await (const chunk of client.files.read(fileId)) hash.update(chunk);
  return hash.digest("hex");
}

/** The role of each test token. A token's secret is the same as its name. */
const ROLES = {
  ann: "submitter",
  bob: "submitter",
  gpu: "prover",
  cpu: "prover",
  eye: "viewer",
  root: "operator",
};
export type Token = keyof typeof ROLES;
export const TOKENS = Object.keys(ROLES) as readonly Token[];
export const TROIKA_TOKENS = JSON.stringify(
  Object.entries(ROLES).map(([name, role]) => ({ name, role, sha256: sha256Of(name) })),
);

/** Registers a worker named after the circuit, and pulls one lease if there is one. */
export async function registerAndPull(
  client: Client,
  circuit: string,
  capabilities = ["files"],
): Promise<LeaseOffer | undefined> {
  const { vk_hash } = await client.circuits.get(circuit);
  const worker = { worker_id: circuit, boot_id: "boot", max_concurrent_tasks: 50, capabilities };
  await client.workers.register({ ...worker, circuits: [{ name: circuit, vk_hash }] });
  return (await client.workers.pull(circuit, { boot_id: "boot", max: 1, wait: 0 }))[0];
}

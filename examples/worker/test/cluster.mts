/** Runs a real cluster and a pool in Node, for the tests that run inside workerd. */
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { newIdentity } from "troika/client/sealed";
import { startCluster } from "troika/testing";
import type { TestProject } from "vitest/node";
import { FILES } from "./circuit.mts";

declare module "vitest" {
  interface ProvidedContext {
    troikaUrl: string;
    poolKey: string;
  }
}

export default async function setUp(project: TestProject) {
  const { identity, recipient } = await newIdentity();
  const directory = await mkdtemp(join(tmpdir(), "proof-orders-"));
  const TROIKA_IDENTITY_FILE = join(directory, "pool.key");
  await writeFile(TROIKA_IDENTITY_FILE, identity, { mode: 0o600 });
  const cluster = await startCluster({ pool: { TROIKA_IDENTITY_FILE }, variables: { REPLICAS: "1" } });
  // The second name is for the test that retires a circuit.
  for (const name of ["current", "previous"])
    await cluster.addCircuit(name, { ...FILES, "sealed-only": true });
  project.provide("troikaUrl", cluster.url);
  project.provide("poolKey", recipient);
  return async () => {
    await cluster.close();
    await rm(directory, { recursive: true });
  };
}

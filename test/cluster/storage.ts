/** Helpers that inspect and delete the replicas' SQLite files while the cluster is down. */
import { readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { recordsOf } from "../support/records.ts";
import type { Cluster } from "./harness.ts";

/** Simulates disk loss by deleting these replicas' databases. The cluster must be down. */
export async function loseStorage(cluster: Cluster, replicas: readonly string[]): Promise<void> {
  for (const name of replicas) {
    const path = await databaseOf(cluster.directory, name);
    // The WAL and shared-memory files may have been removed when the database was closed.
    for (const part of ["", "-wal", "-shm"]) await rm(path + part, { force: true });
  }
}

/** Reads a replica's records as of its last checkpoint. `directory` is the cluster's storage directory. */
export async function recordsIn(directory: string, replica: string): Promise<ReadonlyMap<string, string>> {
  const database = new DatabaseSync(await databaseOf(directory, replica));
  try {
    return recordsOf((query) => database.prepare(query).all());
  } finally {
    database.close();
  }
}

/** Returns the path of a replica's SQLite file. */
export async function databaseOf(directory: string, replica: string): Promise<string> {
  const files = await readdir(directory, { recursive: true });
  const databases = files.filter((file) => /\b[0-9a-f]{64}\.sqlite$/.test(file));
  for (const file of databases) {
    const path = join(directory, file);
    if (ownerOf(path) === replica) return path;
  }
  throw new Error(`storage of ${replica} is not among ${databases}`);
}

function ownerOf(path: string): string | undefined {
  const database = new DatabaseSync(path);
  try {
    // Skip databases that aren't replicas. Miniflare stores R2 buckets in similarly named files.
    if (database.prepare("SELECT 1 FROM sqlite_master WHERE name = 'state'").get() === undefined)
      return undefined;
    const row = database.prepare("SELECT body FROM state WHERE key = 'identity'").get();
    // A replica that was removed from the cluster has no stored name until it is called again.
    return row === undefined ? undefined : (JSON.parse(String(row.body)) as { name?: string }).name;
  } finally {
    database.close();
  }
}

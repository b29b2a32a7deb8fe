/**
 * Manages a local cluster's state directory and the `cluster.json` that describes it. We reject state that is
 * damaged, incompatible or from a different cluster, because starting would overwrite it.
 */

import {
  accessSync,
  constants,
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import * as z from "zod";
import { ignoreInGit } from "../../process/files/git-ignore.ts";
import { Problem } from "../../process/problem.ts";
import { TABLES_WITHOUT_CHECKSUMS, VERSIONS } from "../../src/protocol/versions.ts";
import { storeDirectory } from "../disk-store/objects.ts";
import type { Layout } from "./layout.ts";
import { localFilesDirectory } from "./local-files.ts";
import { storedVersion } from "./stored-version.ts";

const { oldest: OLDEST_VERSION, newest: NEWEST_VERSION } = VERSIONS.tables;
/** The version that replicas upgrade their tables to when they start. They go further only after `finalize`. */
const CLUSTER_VERSION = TABLES_WITHOUT_CHECKSUMS;

const clusterSchema = z.object({
  /** The version of the replicas' table schema. Before version 3, this was always written as 1. */
  v: z.number().int(),
  cluster_id: z.string(),
  replicas: z.number().int(),
  /** When the cluster was created, in RFC 3339 format. */
  founded_at: z.iso.datetime(),
});

function resetAdvice(layout: Layout): string {
  return `To start over, move ${layout.directory} elsewhere, or add --fresh if you no longer need its tasks and circuits`;
}

/**
 * Creates the state directory if needed.
 * @throws {Problem} If it can't be created or isn't writable.
 */
export function requireDirectory(layout: Layout): void {
  const { directory } = layout;
  try {
    mkdirSync(directory, { recursive: true });
    accessSync(directory, constants.R_OK | constants.W_OK | constants.X_OK);
    ignoreInGit(directory);
  } catch (error) {
    const code = (error as NodeJS.ErrnoException).code;
    if (code === "EEXIST" || code === "ENOTDIR") {
      throw new Problem(
        `Can't create the state directory ${directory}, because part of that path is a file. Move the file, or choose another directory with --state.`,
      );
    }
    throw new Problem(
      `Can't write to the state directory ${directory} (${code ?? String(error)}). Check its permissions and free space, or choose another directory with --state.`,
    );
  }
}

/** Deletes the replicas' data and the file store, so that the next start creates a new cluster. */
export function emptyData(layout: Layout): void {
  for (const path of [join(layout.directory, "cluster.json"), layout.persistDirectory])
    rmSync(path, { recursive: true, force: true, maxRetries: 3 });
}

/** Deletes state and logs, but not the lock. */
export function emptyState(layout: Layout): void {
  emptyData(layout);
  for (const path of [layout.logDirectory, layout.tlsDirectory, localFilesDirectory(layout.directory)]) {
    rmSync(path, { recursive: true, force: true });
  }
}

/**
 * Validates the existing state, or writes `cluster.json` for a new cluster and returns `created: true`.
 * @throws {Problem} If the state is damaged or belongs to another cluster.
 */
export function openState(layout: Layout): { readonly created: boolean; readonly createdAt: string } {
  const file = join(layout.directory, "cluster.json");
  if (!existsSync(file)) {
    if (existsSync(layout.persistDirectory)) {
      throw new Problem(
        `${file} is missing, so the data in that directory can't be identified. ${resetAdvice(layout)}.`,
      );
    }
    const createdAt = new Date().toISOString();
    write(file, { cluster_id: layout.clusterId, replicas: layout.replicas, founded_at: createdAt });
    // Creating this directory enables the disk store. Without it, files are stored in the emulated R2.
    mkdirSync(storeDirectory(layout.persistDirectory), { recursive: true });
    return { created: true, createdAt };
  }
  let parsed: z.output<typeof clusterSchema>;
  try {
    parsed = clusterSchema.parse(JSON.parse(readFileSync(file, "utf8")));
  } catch {
    throw new Problem(`${file} is damaged or unreadable. ${resetAdvice(layout)}.`);
  }
  const version = parsed.v === 1 ? (storedVersion(layout.persistDirectory) ?? CLUSTER_VERSION) : parsed.v;
  if (version < OLDEST_VERSION || version > NEWEST_VERSION) {
    const use =
      version > NEWEST_VERSION
        ? "Use the newer release that wrote it"
        : "Export the data with the older release, and import it here (docs/operations.md, Backup and restore)";
    throw new Problem(
      `The state in ${layout.directory} has version ${version}, but this release supports versions ${OLDEST_VERSION} to ${NEWEST_VERSION}. ${use}. ${resetAdvice(layout)}.`,
    );
  }
  if (parsed.replicas !== layout.replicas || parsed.cluster_id !== layout.clusterId) {
    throw new Problem(
      `${layout.directory} holds the state of cluster ${parsed.cluster_id} with ${parsed.replicas} replicas, ` +
        `not of ${layout.clusterId} with ${layout.replicas}. ${resetAdvice(layout)}.`,
    );
  }
  if (existsSync(layout.persistDirectory) && !statSync(layout.persistDirectory).isDirectory()) {
    throw new Problem(`${layout.persistDirectory} is not a directory. ${resetAdvice(layout)}.`);
  }
  // Record the new version. The replicas are about to upgrade their tables, so older releases must now reject
  // this state.
  if (parsed.v !== CLUSTER_VERSION) write(file, parsed);
  return { created: false, createdAt: parsed.founded_at };
}

function write(file: string, description: Omit<z.output<typeof clusterSchema>, "v">): void {
  writeFileSync(`${file}.new`, `${JSON.stringify({ ...description, v: CLUSTER_VERSION })}\n`);
  renameSync(`${file}.new`, file);
}

/** Helpers for the backup tests. They rely only on the documented layout of a backup directory. */
import fs, {
  cpSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { onTestFinished, vi } from "vitest";
import { type Client, createClient, type StoredFile } from "../../src/client/index.ts";
import type { FileRecord } from "../../src/state-machine/file-records.ts";
import { troika } from "../cli/in-process.ts";
import { ready, startCluster } from "../cluster/harness.ts";
import { registerAndPull, seededBytes, sha256Of } from "../files/support.ts";
import { startMemoryBucket } from "../support/memory-bucket.ts";

export function newDirectory(): string {
  const root = mkdtempSync(join(tmpdir(), "troika-backups-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  return join(root, "my backup");
}

export function copyOf(directory: string): string {
  const copy = newDirectory();
  cpSync(directory, copy, { recursive: true });
  return copy;
}

export async function newCluster(variables: Readonly<Record<string, string>> = {}) {
  const bucket = await startMemoryBucket();
  const cluster = await startCluster({ variables: { REPLICAS: "1", ...bucket.variables, ...variables } });
  onTestFinished(async () => {
    await cluster.stop();
    bucket.close();
  });
  await ready(cluster);
  const { url } = cluster;
  return {
    url,
    bucket: { objects: bucket.objects as Map<string, Buffer> },
    client: createClient({ url }),
    cli: (...args: readonly string[]) => troika(...args, "--url", url),
    keyOf: ({ file_id }: StoredFile) => [...bucket.objects.keys()].find((key) => key.includes(file_id)) ?? "",
  };
}

export interface Work extends StoredFile {
  readonly task_id: string;
}

/** Submits a task with one file. */
export async function addWork(client: Client, seed: string, bytes = 3_000): Promise<Work> {
  await client.circuits.put("blocks", { system: "external" });
  const trace = await client.files.upload(seededBytes(seed, bytes));
  const { task_id } = await client.tasks.submit("blocks", { input: { seed }, files: { trace } });
  return { ...trace, task_id };
}

/** Completes the first pending task, uploading its result as a file. */
export async function proveNext(client: Client, seed: string) {
  const lease = await registerAndPull(client, "blocks");
  if (lease === undefined) throw new Error("no task waits");
  const bytes = seededBytes(seed, 500);
  const result = await client.files.upload(bytes);
  await client.workers.complete(lease.lease_id, { worker_id: "blocks", proof: result });
  return { task_id: lease.task_id, result, bytes };
}

export async function exportOf({ cluster }: Pick<Client, "cluster">): Promise<readonly string[]> {
  const lines: string[] = [];
  for await (const line of cluster.export()) lines.push(line);
  return lines;
}

export async function deleteWork({ tasks }: Client, { task_id }: Work): Promise<void> {
  await tasks.cancel(task_id).catch(() => undefined);
  await tasks.delete(task_id);
}

/**
 * Lists the directories that contain a backup: first the current backup, then its generations from newest to
 * oldest, and finally any backups that were set aside.
 */
export function backupsIn(directory: string): readonly string[] {
  const below = (parent: string) =>
    (existsSync(parent) ? readdirSync(parent) : []).map((name) => join(parent, name));
  const all = [
    directory,
    ...below(join(directory, "generations")).reverse(),
    ...below(directory).filter((path) => /earlier-[^/]*$/.test(path)),
  ];
  return all.filter((path) => existsSync(join(path, "backup.jsonl")));
}

export const exportIn = (directory: string): string => readFileSync(join(directory, "backup.jsonl"), "utf8");

/** Returns the IDs of the export's files that are present in the backup and have the right hash. */
export function intactFilesIn(directory: string): readonly string[] {
  const lines = exportIn(directory)
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line));
  const files: FileRecord[] = lines.flatMap(({ type, record }) =>
    type === "file" && record.state === "complete" ? record : [],
  );
  return files.flatMap(({ file_id, parts, sha256 }) => {
    const paths = parts.map((tag, part) => join(directory, "files", file_id, `${part}.${tag}`));
    return paths.every(existsSync) &&
      sha256Of(Buffer.concat(paths.map((path) => readFileSync(path)))) === sha256
      ? file_id
      : [];
  });
}

export function backupsWith(directory: string, { task_id, file_id }: Work): readonly string[] {
  return backupsIn(directory).filter(
    (path) => exportIn(path).includes(`"task_id":"${task_id}"`) && intactFilesIn(path).includes(file_id),
  );
}

export function firstPartIn(directory: string, { file_id }: Pick<StoredFile, "file_id">): string {
  return join(directory, "files", file_id, readdirSync(join(directory, "files", file_id))[0] ?? "");
}

export function flipBit(path: string, at = 0): void {
  const bytes = readFileSync(path);
  bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at);
  writeFileSync(path, bytes);
}

/** Converts a backup to the format of older releases, which had no manifest. */
export function convertToLegacyBackup(directory: string): string {
  for (const name of readdirSync(directory))
    if (!["backup.jsonl", "founding.json", "files"].includes(name))
      rmSync(join(directory, name), { recursive: true });
  return directory;
}

/**
 * Calls `handle` before every `fetch`. If it returns a response, the request isn't sent. Returns a function
 * that removes the hook.
 */
export function interceptRequests(
  handle: (url: string, method: string | undefined) => Promise<Response | undefined> | Response | undefined,
): () => void {
  const realFetch = fetch;
  const spy = vi
    .spyOn(globalThis, "fetch")
    .mockImplementation(
      async (url, init) => (await handle(String(url), init?.method)) ?? realFetch(url, init),
    );
  onTestFinished(() => spy.mockRestore());
  return () => spy.mockRestore();
}

/** Simulates a file system without hard links for the rest of the test. */
export function disableHardLinks(): void {
  const spy = vi.spyOn(fs, "linkSync").mockImplementation(() => {
    throw Object.assign(new Error("EPERM"), { code: "EPERM", syscall: "link" });
  });
  syncBuiltinESMExports();
  onTestFinished(() => {
    spy.mockRestore();
    syncBuiltinESMExports();
  });
}

/** Fakes the cluster's time while `action` runs, by changing how this process parses HTTP dates. */
export async function at<Result>(time: string | number, action: () => Promise<Result>): Promise<Result> {
  const { parse } = Date;
  Date.parse = (text) => (text.endsWith(" GMT") ? new Date(time).getTime() : parse(text));
  return action().finally(() => Object.assign(Date, { parse }));
}

/** Sets the clock of this process while `action` runs. */
export async function withLocalTime<Result>(time: string, action: () => Promise<Result>): Promise<Result> {
  const { Date: real } = globalThis;
  const offset = new Date(time).getTime() - Date.now();
  class Shifted extends real {
    constructor(...given: readonly [value?: number]) {
      super(given[0] ?? real.now() + offset);
    }
  }
  Object.assign(globalThis, { Date: Shifted });
  return action().finally(() => Object.assign(globalThis, { Date: real }));
}

/**
 * Tests that the largest record of every kind can be restored, on replicas that enforce Cloudflare's limit of
 * 2 MB per row.
 */
import { expect, onTestFinished, test, vi } from "vitest";
import { type Client, createClient } from "../../src/client/index.ts";
import { canonicalJson } from "../../src/router/util/digest.ts";
import { PARTS_MAX } from "../../src/state-machine/file-records.ts";
import type { ExportLine } from "../../src/state-machine/index.ts";
import { ATTEMPTS_MAX } from "../../src/state-machine/state/task-lifecycle.ts";
import { troika } from "../cli/in-process.ts";
import { LONG_LEASES } from "../cluster/provers.ts";
import { sha256Of, TROIKA_TOKENS } from "../files/support.ts";
import { trapdoor } from "../proofs/trapdoor.ts";
import { startMemoryBucket } from "../support/memory-bucket.ts";
import { PATIENT_TIMING } from "../support/timing.ts";
import { untilReady } from "../support/troika.ts";
import { startWorkerd } from "../support/workerd.ts";
import { exportOf, newDirectory } from "./support.ts";

const LIMITED = new URL("../support/limited-worker.ts", import.meta.url);
const ROW_BYTES_MAX = 2_000_000;

/** Returns a string of characters that each take six bytes in JSON. */
const wide = (characters: number): string => "\u0001".repeat(characters);
const longName = (prefix: string, length = 128): string => `${prefix}-`.padEnd(length, "n");
const many = <Item>(length: number, item: (nth: number) => Item): Item[] =>
  Array.from({ length }, (_, nth) => item(nth));
const named = <Item>(length: number, key: (nth: number) => string, item: Item) =>
  Object.fromEntries(many(length, (nth) => [key(nth), item]));

async function limitedCluster(replicas: number) {
  const bucket = await startMemoryBucket();
  const variables = { ...PATIENT_TIMING, ...LONG_LEASES, ...bucket.variables, TROIKA_TOKENS };
  const workerd = await startWorkerd(
    { ...variables, REPLICAS: `${replicas}`, FILE_PART_KIB: "1" },
    [],
    LIMITED,
  );
  onTestFinished(() => workerd.close().finally(() => bucket.close()));
  await untilReady(workerd.url);
  const { url } = workerd;
  async function send(method: string, path: string, body: object): Promise<string> {
    const headers = { authorization: "Bearer root" };
    return (await fetch(`${url}${path}`, { method, headers, body: JSON.stringify(body) })).text();
  }
  return { url, send, client: createClient({ url, token: "root" }) };
}

/**
 * Stores a record whose command is within a few bytes of the limit. The first request is too large, and its
 * error says by how much.
 * @param write Sends a request with this many bytes of padding, and returns its response or error message.
 */
async function fill(write: (bytes: number) => Promise<string>): Promise<void> {
  const tooLarge = /the command is (\d+) bytes of JSON, but the limit is (\d+)/;
  // This is a multiple of each padding's character size.
  const excessive = 1_920_000;
  const rejection = await write(excessive);
  expect(rejection.slice(0, 2_000)).toMatch(tooLarge);
  const [, bytes, limit] = tooLarge.exec(rejection) ?? [];
  expect(await write(excessive - (Number(bytes) - Number(limit)))).not.toMatch(/"code":/);
}

/** A payload is JSON text inside the command's JSON, so each quote takes four bytes. */
const quotes = (bytes: number): string => '"'.repeat(bytes / 4);
/** Batches limit their items by characters, and this one takes three bytes. */
const ideographs = (bytes: number): string => "語".repeat(bytes / 3);

/** Fails the only task of `circuit` until its history is full, with the longest errors and worker IDs. */
async function failRepeatedly({ circuits, tasks, workers }: Client, circuit: string): Promise<void> {
  const { vk_hash } = await circuits.get(circuit);
  const worker = { worker_id: longName("worker"), boot_id: longName("boot") };
  await workers.register({
    ...worker,
    max_concurrent_tasks: 1_000,
    capabilities: ["files"],
    circuits: [{ name: circuit, vk_hash }],
    labels: named(32, (nth) => `${nth}`.padEnd(64, "\u0001"), wide(256)),
  });
  for (let nth = 0; nth < ATTEMPTS_MAX; nth++) {
    const [lease] = await workers.pull(worker.worker_id, { boot_id: worker.boot_id, max: 1, wait: 20 });
    if (lease === undefined) throw new Error(`attempt ${nth} received no lease`);
    const failure = { error_code: longName("error"), message: wide(2_000), retryable: false };
    await workers.fail(lease.lease_id, { worker_id: worker.worker_id, ...failure });
    if (nth < ATTEMPTS_MAX - 1) await tasks.retry(lease.task_id);
  }
}

/** Returns the export's records without the log indexes, which an import changes. */
async function recordsOf(client: Client): Promise<readonly ExportLine[]> {
  const withoutIndexes = (key: string, value: unknown) => (/^term$|_index$/.test(key) ? undefined : value);
  return (await exportOf(client)).slice(1, -1).map((line) => JSON.parse(line, withoutIndexes));
}

test("the largest record of every kind can be restored", { timeout: 120_000 }, async () => {
  const [{ url, send, client }, restored] = await Promise.all([limitedCluster(1), limitedCluster(3)]);
  await fill((bytes) =>
    send("PUT", `/api/v1/operations/${longName("operation")}`, { type: "t", payload: quotes(bytes) }),
  );
  await fill((bytes) => send("POST", "/events", { event: { Critical: { K: { text: quotes(bytes) } } } }));

  const circuit = longName("external");
  await client.circuits.put(circuit, { system: "external" });
  await fill((bytes) => {
    const item = { circuit, input: { input: { text: ideographs(bytes) } }, tags: many(16, () => wide(64)) };
    return send("POST", "/api/v1/tasks/batch", { items: [item] });
  });
  await failRepeatedly(client, circuit);
  await client.circuits.pause(circuit);

  const file = { url: "https://example.com/".padEnd(4_096, "語"), sha256: "a".repeat(64), bytes: 1 };
  const { key } = trapdoor(4_096);
  const definition = {
    system: "groth16",
    signals: many(4_096, (nth) => ({ name: `s${nth}_`.padEnd(64, "n"), equals: "1".repeat(76) })),
    inputs: many(256, (nth) => ({ name: `i${nth}_`.padEnd(64, "n"), count: Number.MAX_SAFE_INTEGER })),
    artifacts: named(14, (nth) => `file-${nth}`, file),
    description: wide(1_000),
  };
  await fill((bytes) => {
    // A key is limited to 1 MB, and the rest of the definition takes about 920 kB.
    const padding = "p".repeat(bytes - 920_100 - JSON.stringify(key).length);
    return send("PUT", `/api/v1/circuits/${longName("keyed")}`, {
      ...definition,
      verifying_key: { ...key, padding },
    });
  });
  await send("POST", "/api/v1/files", { sha256: sha256Of("unfinished"), bytes: PARTS_MAX * 1_024 });
  const circuits = many(32, (nth) => longName(`circuit${nth}`));
  await send("PUT", `/api/v1/tokens/${longName("token", 64)}`, {
    sha256: sha256Of("t"),
    role: "prover",
    circuits,
  });

  const records = await recordsOf(client);
  const largest = (type: string) =>
    Math.max(...records.map((line) => (line.type === type ? Buffer.byteLength(JSON.stringify(line)) : 0)));
  expect(largest("task")).toBeGreaterThan(ROW_BYTES_MAX);
  for (const type of ["operation", "event", "circuit"])
    expect(largest(type), type).toBeGreaterThan(1_800_000);
  for (const type of ["worker", "file", "token", "history", "pause"]) expect(largest(type), type).not.toBe(0);

  vi.stubEnv("TROIKA_TOKEN", "root");
  onTestFinished(() => void vi.unstubAllEnvs());
  const directory = newDirectory();
  await troika("backup", directory, "--url", url);
  await troika("import", directory, "--url", restored.url);
  // Compare hashes, because a failure would otherwise print megabytes.
  const digestsOf = (lines: readonly ExportLine[]) =>
    lines.map((line) => `${line.type} ${sha256Of(canonicalJson(line))}`);
  expect(digestsOf(await recordsOf(restored.client))).toEqual(digestsOf(records));
});

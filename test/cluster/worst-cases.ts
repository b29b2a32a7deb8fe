/**
 * Sends the largest valid request for every state machine command to a real workerd with Cloudflare's limits:
 * 128 MB of memory for three replicas and the router, 2 MB per row, and a small database. All replicas apply
 * the same entries, so a request that crashes one would take down the cluster permanently.
 *
 * We repeat each kind of request until every replica has written two more checkpoints. Then we kill and
 * restart the process, and an ordinary write must commit within 2 s.
 *
 * `npm run trial -- worst-cases [TYPE,TYPE]` runs all the cases, and `worst-cases.system.test.ts` runs a
 * subset. Five more types use their own clusters: `history` (long-history.ts), `waits` (parallel-waits.ts),
 * `bodies` (large-bodies.ts), and `empty` and `full` (heavy-requests.ts).
 */

import { pathToFileURL } from "node:url";
import type { Command } from "../../src/state-machine/commands.ts";
import { PARTS_MAX } from "../../src/state-machine/file-records.ts";
import { sha256Of } from "../files/support.ts";
import { trapdoor } from "../proofs/trapdoor.ts";
import { startMemoryBucket } from "../support/memory-bucket.ts";
import { tokenEntryOf } from "../support/tokens.ts";
import { untilReady } from "../support/troika.ts";
import { startWorkerd, type Workerd } from "../support/workerd.ts";
import { FULL_BACKLOG_TASKS, heavyRequests } from "./heavy-requests.ts";
import { largeBodies } from "./large-bodies.ts";
import { longHistory } from "./long-history.ts";
import { parallelWaits } from "./parallel-waits.ts";

const LIMITED = new URL("../support/limited-worker.ts", import.meta.url);
const MEMORY_MB = 128;
const OPERATOR = "o".repeat(64);
const VARIABLES = {
  BENCH: "on",
  // Writes that create data are rejected at 45% of this size, and the database itself is full at 100%.
  STORAGE_MB: "400",
  STORAGE_LIMIT_MB: "400",
  EVENT_RETENTION: "200",
  RETENTION_MS: "5000",
  LOG_TAIL_MS: "5000",
  LEASE_MS: "3000",
  FILE_PART_KIB: "1",
  FILE_HOLD_MS: "20000",
  FINISHED: "recorded",
  TROIKA_TOKENS: JSON.stringify([tokenEntryOf(OPERATOR, "operator")]),
};
const AUTHORIZED = { authorization: `Bearer ${OPERATOR}` };
const REPLICAS = ["coordinator-1", "coordinator-2", "coordinator-3"];
const CLIENTS = 4;
const CHECKPOINTS = 2;
const COMMITTED_WITHIN_MS = 2_000;
const KIND_MS_MAX = 300_000;

/** Returns a string of characters that each take six bytes in JSON. */
const wide = (characters: number): string => "\u0001".repeat(characters);
const name = (prefix: string, nth: number): string => `${prefix}-${nth}-`.padEnd(128, "n");
const TAGS = Array.from({ length: 16 }, () => wide(64));
const MIB = 1_048_576;

interface Reply {
  readonly status: number;
  /** The fields that the scenarios read. Error responses have none of them. */
  readonly body: {
    readonly task_id?: string;
    readonly file_id?: string;
    readonly vk_hash?: string;
    readonly checkpoint_index?: number;
    readonly items?: readonly { readonly task_id?: string }[];
    readonly leases?: readonly Lease[];
  };
}

class Client {
  readonly #url: string;
  /** How many requests had each status. */
  readonly statuses = new Map<number, number>();

  constructor(url: string) {
    this.#url = url;
  }

  async send(
    method: string,
    path: string,
    body?: unknown,
    headers: Record<string, string> = {},
  ): Promise<Reply> {
    const response = await fetch(`${this.#url}${path}`, {
      method,
      headers: { ...AUTHORIZED, ...headers },
      ...(body === undefined ? {} : { body: typeof body === "string" ? body : JSON.stringify(body) }),
      signal: AbortSignal.timeout(30_000),
    });
    const { status } = response;
    if (status === 400)
      throw new Error(`${method} ${path.slice(0, 80)} does not fit the contract: ${await response.text()}`);
    this.statuses.set(status, (this.statuses.get(status) ?? 0) + 1);
    const text = await response.text();
    // Overload and leadership errors are acceptable. Any other 5xx is a bug.
    if (status >= 500 && !/"code":"(overloaded|no-leader|commit-outcome-unknown)"/.test(text))
      throw new Error(`${method} ${path.slice(0, 80)}: ${status} ${text.slice(0, 300)}`);
    return { status, body: text === "" ? {} : JSON.parse(text) };
  }

  post(path: string, body: unknown, headers?: Record<string, string>): Promise<Reply> {
    return this.send("POST", path, body, headers);
  }
}

let unique = 0;
const key = (): Record<string, string> => ({ "idempotency-key": `${unique++}-`.padEnd(255, "k") });
const noop = () => ({ data: `${unique++}-`.padEnd(100, '"') });
const options = { tags: TAGS, max_attempts: 100, max_runtime_ms: 86_400_000 };

async function submitted(client: Client, more: object = {}): Promise<string> {
  const { body } = await client.post("/api/v1/tasks/noop", { ...noop(), ...options, ...more }, key());
  return body.task_id ?? "00000000-0000-4000-8000-000000000000";
}

async function submittedMany(client: Client): Promise<readonly string[]> {
  const items = Array.from({ length: 500 }, () => ({ circuit: "noop", input: noop(), ...options }));
  const { body } = await client.post("/api/v1/tasks/batch", { items }, key());
  return (body.items ?? []).flatMap((item) => item.task_id ?? []);
}

interface Lease {
  readonly lease_id: string;
  readonly public_inputs: readonly string[];
}

interface Worker {
  readonly worker_id: string;
  readonly boot_id: string;
}

/** Registers a maximum-size worker, which lists `noop` and as many unknown circuits as are allowed. */
async function registered(client: Client, nth: number): Promise<Worker> {
  const worker = { worker_id: name("worker", nth), boot_id: name("boot", unique++) };
  const { body } = await client.send("GET", "/api/v1/circuits/noop");
  const others = Array.from({ length: 99 }, (_, at) => ({ name: name("circuit", at), vk_hash: wide(128) }));
  const labels = Object.fromEntries(
    Array.from({ length: 32 }, (_, at) => [`${at}`.padEnd(64, "\u0001"), wide(256)]),
  );
  const circuits = [{ name: "noop", vk_hash: body.vk_hash }, ...others];
  await client.post("/api/v1/workers", { ...worker, max_concurrent_tasks: 1_000, circuits, labels });
  return worker;
}

async function leased(
  client: Client,
  nth: number,
  max = 20,
): Promise<{ worker: Worker; leases: readonly Lease[] }> {
  const worker = await registered(client, nth);
  for (let task = 0; task < max; task++) await submitted(client);
  const { boot_id } = worker;
  const { body } = await client.post(`/api/v1/workers/${worker.worker_id}/pull`, { boot_id, max });
  return { worker, leases: body.leases ?? [] };
}

const { key: VERIFYING_KEY } = trapdoor(1);
const INPUTS = Array.from({ length: 256 }, (_, at) => ({
  name: `input${at}`.padEnd(64, "n"),
  count: Number.MAX_SAFE_INTEGER,
}));

/** Registers a circuit with the most files, the longest URLs and the largest input list that are allowed. */
async function registeredCircuit(client: Client): Promise<string> {
  const circuit = name("circuit", unique++);
  const file = { url: "https://example.com/".padEnd(4_096, "u"), sha256: "a".repeat(64), bytes: 1 };
  await client.send("PUT", `/api/v1/circuits/${circuit}`, {
    system: "groth16",
    verifying_key: VERIFYING_KEY,
    signals: [{ name: "output" }],
    inputs: INPUTS,
    artifacts: Object.fromEntries(Array.from({ length: 16 }, (_, at) => [`file-${at}`, file])),
    description: wide(1_000),
    setup: wide(1_000),
  });
  return circuit;
}

/** Starts an upload, by default with the maximum number of parts. */
async function openedFile(client: Client, content: string, bytes = PARTS_MAX * 1_024): Promise<string> {
  const { body } = await client.post("/api/v1/files", { sha256: sha256Of(content), bytes }, key());
  return body.file_id ?? "00000000-0000-4000-8000-000000000000";
}

async function checkedFile(client: Client): Promise<string> {
  const content = `file ${unique++}`;
  const fileId = await openedFile(client, content, content.length);
  await client.send("PUT", `/api/v1/files/${fileId}/parts/0`, content);
  await client.post(`/api/v1/files/${fileId}/complete`, "");
  return fileId;
}

type Send = (client: Client, nth: number) => Promise<unknown>;

const tokenName = (nth: number): string => name("token", nth).slice(0, 64);

/**
 * Creates a maximum-size token. The token table soon fills up, but rejected commands go through the log too.
 */
function putToken(client: Client, nth: number, more = {}): Promise<Reply> {
  const circuits = Array.from({ length: 32 }, (_, at) => name("circuit", at));
  const sha256 = sha256Of(Buffer.from(crypto.randomUUID()));
  return client.send("PUT", `/api/v1/tokens/${tokenName(nth)}`, {
    sha256,
    role: "prover",
    circuits,
    ...more,
  });
}

/** Sends the largest batch of operations, with payloads that double in size when they are escaped. */
function putOperations(client: Client, ttlMs: number): Promise<Reply> {
  const payload = '"'.repeat(4_900);
  const items = Array.from({ length: 500 }, () => {
    return { operation_id: name("operation", unique++), type: name("type", 1), ttl_ms: ttlMs, payload };
  });
  return client.send("POST", "/api/v1/operations", { items });
}

/** For each command type, the requests that make the router or the leader propose it at its maximum size. */
export const WORST_CASES: Readonly<Record<Command["type"], Send>> = {
  "submit-task": async (client, nth) => {
    const leaves = Array.from({ length: 1_000 }, (_, at) =>
      (at + nth * 1_000).toString(16).padStart(64, "0"),
    );
    if (nth % 50 === 0) await client.post("/api/v1/tasks/merkle", { leaves, ...options }, key());
    else await submitted(client);
  },
  "submit-batch": submittedMany,
  "cancel-task": async (client) => client.post(`/api/v1/tasks/${await submitted(client)}/cancel`, {}),
  "retry-task": async (client) => {
    const taskId = await submitted(client);
    await client.post(`/api/v1/tasks/${taskId}/cancel`, {});
    await client.post(`/api/v1/tasks/${taskId}/retry`, {});
  },
  "change-tasks": async (client) => {
    await submittedMany(client);
    await client.post("/api/v1/tasks/bulk", { action: "cancel", filter: { circuit: "noop" } });
  },
  "delete-task": async (client) => {
    const taskId = await submitted(client);
    await client.post(`/api/v1/tasks/${taskId}/cancel`, {});
    await client.send("DELETE", `/api/v1/tasks/${taskId}`);
  },
  "purge-copies": async (client) => {
    await submittedMany(client);
    for (const action of ["cancel", "delete"])
      await client.post("/api/v1/tasks/bulk", { action, filter: { circuit: "noop" } });
  },
  // The command is small, but the leader reads and sends a batch of tasks with the longest tags first.
  "mark-announced": async (client) => {
    await submittedMany(client);
    await client.post("/api/v1/tasks/bulk", { action: "cancel", filter: { circuit: "noop" } });
  },
  "pause-circuit": async (client) => {
    for (const verb of ["pause", "resume"]) await client.post(`/api/v1/circuits/noop/${verb}`, {});
  },
  "forget-tasks": async (client) => client.post(`/api/v1/tasks/${await submitted(client)}/cancel`, {}),
  "advance-tasks": (client) =>
    submitted(client, { delay_ms: 1, deadline: new Date(Date.now() + 1_000).toISOString() }),
  "register-worker": (client, nth) => registered(client, nth),
  "grant-leases": (client, nth) => leased(client, nth % 50, 100),
  "start-leases": async (client, nth) => {
    const { worker, leases } = await leased(client, nth % 50, 100);
    const listed = leases.map(({ lease_id }) => ({ lease_id, progress: 0.123456789 }));
    await client.post(`/api/v1/workers/${worker.worker_id}/heartbeat`, {
      boot_id: worker.boot_id,
      leases: listed,
    });
  },
  "complete-lease": async (client, nth) => {
    const { worker, leases } = await leased(client, nth % 50);
    for (const { lease_id, public_inputs } of leases) {
      const completion = { worker_id: worker.worker_id, proof: {}, public_inputs };
      await client.post(`/api/v1/leases/${lease_id}/complete`, completion);
    }
  },
  "reject-proof": async (client, nth) => {
    const { worker, leases } = await leased(client, nth % 50);
    for (const { lease_id } of leases) {
      const wrong = { worker_id: worker.worker_id, proof: wide(30_000), public_inputs: [wide(30_000)] };
      await client.post(`/api/v1/leases/${lease_id}/complete`, wrong);
    }
  },
  "fail-lease": async (client, nth) => {
    const { worker, leases } = await leased(client, nth % 50);
    const failure = { worker_id: worker.worker_id, error_code: name("error", 1), message: wide(2_000) };
    for (const { lease_id } of leases) await client.post(`/api/v1/leases/${lease_id}/fail`, failure);
  },
  "release-lease": async (client, nth) => {
    const { worker, leases } = await leased(client, nth % 50);
    for (const { lease_id } of leases)
      await client.post(`/api/v1/leases/${lease_id}/release`, { worker_id: worker.worker_id });
    // Also release an unknown lease, because the state machine remembers the rejection.
    const unknown = `00000000-0000-4000-8000-000000000000.${"9".repeat(16)}.${"f".repeat(16)}`;
    await client.post(`/api/v1/leases/${unknown}/release`, { worker_id: worker.worker_id });
  },
  // These workers send no heartbeats, so they time out and lose all their leases.
  "expire-lease": (client, nth) => leased(client, nth, 50),
  "set-worker-state": (client, nth) => registered(client, nth),
  "drain-worker": async (client, nth) => {
    const { worker_id } = await registered(client, nth % 50);
    await client.post(`/api/v1/workers/${worker_id}/drain`, {});
  },
  "remove-worker": async (client, nth) => {
    const { worker } = await leased(client, nth % 50, 50);
    await client.send("DELETE", `/api/v1/workers/${worker.worker_id}`);
  },
  "append-event": (client, nth) => {
    const text = nth % 2 === 0 ? '"'.repeat(MIB / 2 - 200) : "é".repeat(MIB / 2 - 200);
    return client.post("/events", { event: { Critical: { ["K".repeat(64)]: { text } } } }, key());
  },
  "forget-events": (client) =>
    client.post(
      "/events",
      `{"event":{"Critical":{"K":{"deep":${"[".repeat(900)}${"]".repeat(900)}}}}}`,
      key(),
    ),
  "put-operation": (client) => {
    const payload = `[${"0,".repeat(MIB / 2 - 500)}0]`;
    const fields = `"type":"${name("type", 1)}","daemon_id":"${name("daemon", 1)}","ttl_ms":600000`;
    return client.send(
      "PUT",
      `/api/v1/operations/${name("operation", unique++)}`,
      `{${fields},"payload":${payload}}`,
    );
  },
  "delete-operations": async (client) => {
    const { items } = (await putOperations(client, 600_000)).body as { items?: { log_index?: number }[] };
    await client.send("DELETE", `/api/v1/operations?through=${items?.at(-1)?.log_index ?? 0}`);
  },
  "forget-expired": (client) => putOperations(client, 1_000),
  "put-circuit": async (client) => {
    await registeredCircuit(client);
    // Past the limit of 1,000 circuits, the state machine stores rejections instead.
    await submitted(client);
  },
  "retire-circuit": async (client) => {
    await client.send("DELETE", `/api/v1/circuits/${await registeredCircuit(client)}`);
    await submitted(client);
  },
  "open-file": (client) => openedFile(client, `${unique++}`),
  "put-file-part": async (client, nth) => {
    const fileId = await openedFile(client, `parts ${nth}`);
    await client.send("PUT", `/api/v1/files/${fileId}/parts/${PARTS_MAX - 1}`, "p".repeat(1_024));
  },
  "check-file": checkedFile,
  "delete-file": async (client) => {
    await client.send("DELETE", `/api/v1/files/${await openedFile(client, `${unique++}`)}`);
  },
  "release-file": async (client) => {
    await client.post(
      `/api/v1/files/${await openedFile(client, `${unique++}`)}/release`,
      { keep_ms: 1 },
      key(),
    );
  },
  // A replayed batch names as many holds as fit in its entries, each with the longest name.
  "end-holds": async (client) => {
    const circuit = `external-${unique++}`;
    await client.send("PUT", `/api/v1/circuits/${circuit}`, { system: "external" });
    const fileId = await checkedFile(client);
    const reference = (at: number) => [`f${at}`, { file_id: fileId, hold: `${unique++}`.padEnd(250, '"') }];
    const items = Array.from({ length: 500 }, (_, at) => ({
      circuit,
      input: { at },
      files: Object.fromEntries(Array.from({ length: 16 }, (_, nth) => reference(nth))),
    }));
    const headers = key();
    for (const _ of [1, 2]) await client.post("/api/v1/tasks/batch", { items }, headers);
  },
  // One log entry adds 8,000 file references, and another drops them.
  "sweep-files": async (client) => {
    const circuit = `external-${unique++}`;
    await client.send("PUT", `/api/v1/circuits/${circuit}`, { system: "external" });
    const files: Record<string, object> = {};
    for (let at = 0; at < 16; at++) files[`f${at}`.padEnd(32, "f")] = { file_id: await checkedFile(client) };
    const items = Array.from({ length: 500 }, (_, at) => ({ circuit, input: { input: { at } }, files }));
    await client.post("/api/v1/tasks/batch", { items }, key());
    for (const action of ["cancel", "delete"])
      await client.post("/api/v1/tasks/bulk", { action, filter: { circuit } });
  },
  // This command can't be large, because its value is one of a few names that Cloudflare defines. A member
  // can also be added only once.
  "describe-member": async (client) => {
    await client.post("/api/v1/cluster/members", { node_id: "coordinator-2" });
    await submitted(client);
  },
  "put-address": async (client) => {
    await client.post("/api/v1/cluster/members", { node_id: "coordinator-2", address: "REPLICA" });
    await submitted(client);
  },
  // This command has no fields, and a new cluster is already on the latest state machine version.
  "adopt-rules": async (client) => {
    await client.post("/api/v1/cluster/finalize", {});
    await submitted(client);
  },
  "put-token": (client, nth) => putToken(client, nth),
  "revoke-token": async (client, nth) => {
    await putToken(client, nth);
    await client.send("DELETE", `/api/v1/tokens/${tokenName(nth)}`);
  },
  // Set the expiry slightly in the future, because the token must still be valid when its log entry is
  // applied.
  "expire-tokens": (client, nth) =>
    putToken(client, nth, { expires: new Date(Date.now() + COMMITTED_WITHIN_MS).toISOString() }),
  "report-backup": async (client) => {
    const directoryId = crypto.randomUUID();
    await client.post("/api/v1/cluster/backups", { folder_id: directoryId, lacking_files: 2 ** 53 - 1 });
    await submitted(client);
  },
  // The cluster isn't empty, so the first line of each import is committed and then rejected.
  "import-line": async (client) => {
    const record = {
      v: 1,
      seq: 1,
      log_index: 1,
      time: 1,
      kind: "K".repeat(64),
      body: JSON.stringify(wide(100_000)),
    };
    const head = {
      type: "export",
      v: 1,
      export_id: crypto.randomUUID(),
      cluster_id: "other",
      applied_index: 1,
    };
    const lines = [
      { ...head, applied_time: 1, events_forgotten: 0 },
      { type: "event", record },
    ];
    await client.post("/api/v1/cluster/import", lines.map((line) => `${JSON.stringify(line)}\n`).join(""));
  },
};

async function checkpointsOf(client: Client): Promise<readonly number[]> {
  const read = async (replica: string) =>
    Number((await client.send("GET", `/replicas/${replica}/status`)).body.checkpoint_index);
  return Promise.all(REPLICAS.map(read));
}

/**
 * Calls `send` until every replica has written `CHECKPOINTS` more checkpoints. Returns the number of calls.
 */
async function repeat(client: Client, send: Send): Promise<number> {
  let last = await checkpointsOf(client);
  const written = last.map(() => 0);
  const until = Date.now() + KIND_MS_MAX;
  let sent = 0;
  const isDone = (): boolean => written.every((count) => count >= CHECKPOINTS);
  const loop = async (): Promise<void> => {
    while (!isDone()) {
      if (Date.now() > until) throw new Error(`no ${CHECKPOINTS} checkpoints after ${sent} requests`);
      await send(client, sent++);
      const now = await checkpointsOf(client);
      for (const [at, index] of now.entries())
        if (index > (last[at] ?? 0)) written[at] = (written[at] ?? 0) + 1;
      last = now.map((index, at) => Math.max(index, last[at] ?? 0));
    }
  };
  await Promise.all(Array.from({ length: CLIENTS }, loop));
  return sent;
}

/** Retries an ordinary write until it commits, and returns the elapsed milliseconds. */
async function committed(workerd: Workerd): Promise<number> {
  const began = performance.now();
  const client = new Client(workerd.url);
  for (;;) {
    const { status } = await client
      .send("DELETE", `/api/v1/workers/${name("unknown", 1)}`)
      .catch(() => ({ status: 0 }));
    const ms = performance.now() - began;
    // The 404 comes from the state machine, which shows that the write was committed.
    if (status === 404) return ms;
    if (ms > 30_000)
      throw new Error(`no write was committed within 30 s: ${workerd.logs.slice(-5).join("\n")}`);
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
}

/**
 * Checks whether the cluster is close to its limits. Tasks and workers accumulate across cases, and a full
 * cluster would reject the next case's requests instead of applying them.
 */
async function isNearlyFull({ url }: Workerd): Promise<boolean> {
  const metrics = await (
    await fetch(`${url}/replicas/${REPLICAS[0]}/metrics`, { headers: AUTHORIZED })
  ).text();
  const value = (name: string): number => Number(metrics.match(`\n${name}\\{.*\\} (\\d+)`)?.[1]);
  return ["coordinator_state_bytes", "storage_database_bytes"].some(
    (name) => value(name) > 0.75 * value(`${name}_max`),
  );
}

export interface WorstCaseResult {
  readonly type: string;
  readonly requests: number;
  readonly committed_ms: number;
  readonly committed_after_start_ms: number;
}

/**
 * Runs the given cases, restarting the cluster after each one. Throws if the cluster doesn't survive a case.
 */
export async function runWorstCases(
  types: readonly (keyof typeof WORST_CASES)[],
  report: (survived: WorstCaseResult) => void = () => {},
): Promise<readonly WorstCaseResult[]> {
  const bucket = await startMemoryBucket();
  const variables = { ...VARIABLES, ...bucket.variables };
  let workerd = await startWorkerd(variables, [], LIMITED, MEMORY_MB);
  const all: WorstCaseResult[] = [];
  try {
    await untilReady(workerd.url);
    for (const type of types) {
      if (await isNearlyFull(workerd)) {
        await workerd.close();
        workerd = await startWorkerd(variables, [], LIMITED, MEMORY_MB);
        await untilReady(workerd.url);
      }
      const client = new Client(workerd.url);
      const requests = await repeat(client, WORST_CASES[type]);
      const committedMs = await committed(workerd);
      await workerd.kill();
      await workerd.start();
      const committedAfterStartMs = await committed(workerd);
      const survived = {
        type,
        requests,
        committed_ms: committedMs,
        committed_after_start_ms: committedAfterStartMs,
      };
      const failed = workerd.logs.find((line) => /stopping this instance|SQLITE|memory pressure/.test(line));
      if (failed !== undefined) throw new Error(`${type}: a replica failed: ${failed.slice(0, 500)}`);
      report(survived);
      all.push(survived);
    }
    return all;
  } catch (error) {
    const last = workerd.logs.slice(-Number(process.env.LINES ?? 8));
    throw new Error(`${error instanceof Error ? error.message : error}\n${last.join("\n")}`, {
      cause: error,
    });
  } finally {
    await workerd.close();
    bucket.close();
  }
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? "").href) {
  const known = Object.keys(WORST_CASES) as (keyof typeof WORST_CASES)[];
  const all = [...known, "history", "waits", "bodies", "empty", "full"];
  const given = process.argv[2]?.split(",") ?? all;
  if (given.some((type) => !all.includes(type))) throw new Error(`there are ${all.join(", ")}`);
  const types = known.filter((type) => given.includes(type));
  if (types.length > 0)
    await runWorstCases(types, ({ type, requests, committed_ms, committed_after_start_ms }) => {
      console.log(
        `${type.padEnd(18)} ${String(requests).padStart(6)} requests; an ordinary write took ${Math.round(committed_ms)} ms, and ${Math.round(committed_after_start_ms)} ms from the start of all replicas`,
      );
      // These limits are checked only when this file runs as a script, not in the test suite, because the
      // timings depend on the machine's load.
      for (const [what, ms] of Object.entries({ committed_ms, committed_after_start_ms }))
        if (ms > COMMITTED_WITHIN_MS) throw new Error(`${type}: ${what} is ${Math.round(ms)}`);
    });
  if (given.includes("history")) await longHistory(Number(process.env.TASKS ?? 500_000), console.log);
  if (given.includes("waits")) console.log(`${"waits".padEnd(18)} ${await parallelWaits()}`);
  if (given.includes("bodies"))
    console.log(`${"bodies".padEnd(18)} ${await largeBodies(Number(process.env.LOAD_S ?? 120))}`);
  for (const [type, backlog] of Object.entries({ empty: 0, full: FULL_BACKLOG_TASKS })) {
    const report = (line: string) => console.log(`${type.padEnd(18)} ${line}`);
    const chosen = { only: new RegExp(process.env.ONLY ?? ""), seed: Number(process.env.SEED ?? 1) };
    if (given.includes(type)) report(await heavyRequests({ backlog, ...chosen }, report));
  }
}

/** Implements the methods of the client: paths, queries and idempotency keys. */

import { KEY_CHECK_MS_MAX, MS_PER_SIGNAL } from "../api/constants.ts";
import type { List, TaskAnswer, TaskView } from "../api/tasks.ts";
import { type Content, contentOf, type Expected, isExpected, NO_CONTENT, ofType } from "./answers.ts";
import { backupCalls } from "./backup.ts";
import { inParts } from "./batch-parts.ts";
import { parseCalldata } from "./calldata.ts";
import { type Call, createChannel, deleting } from "./channel.ts";
import { clearCheck } from "./clear-checks.ts";
import type {
  CallOptions,
  Client,
  ClientOptions,
  ReadOptions,
  TaskCalls,
  TaskFilter,
  WriteOptions,
} from "./client.ts";
import { notSent } from "./encode.ts";
import { ClientError } from "./errors.ts";
import { followEvents } from "./event-stream.ts";
import type { Fallback } from "./fallback.ts";
import { fileCalls } from "./files.ts";
import { WorkHints } from "./hints.ts";
import { idsOf, naming, namingEach } from "./holds.ts";
import { withLeases } from "./leases.ts";
import { operationCalls } from "./operations.ts";
import { pagesOf } from "./pages.ts";
import { at, json, query } from "./paths.ts";
import { submitting } from "./submitting.ts";
import { waitForTask, waitForTasks } from "./task-waits.ts";
import { logWarning } from "./warnings.ts";

/** Extra timeout for removing a replica, which finishes its pending requests first. */
const REMOVAL_MS = 40_000;
/** Extra timeout for a bulk action, which can affect 10,000 tasks. */
const BULK_MS = 20_000;

/**
 * Whether a 503 contains an unhealthy cluster's health report, as opposed to an error from a stopped replica.
 */
function isHealth(response: Response): boolean {
  return response.status === 503 && response.headers.get("content-type")?.includes("problem") !== true;
}

/** Recognizes a health report. If no replica responded, the report contains only a status and a reason. */
const HEALTH: Expected = (response, content) =>
  isExpected("raft", response, content) || (!response.ok && isExpected("reason", response, content));
const CALLDATA: Expected = (_, content) => parseCalldata(content?.text ?? "") !== undefined;
const PULLED: Expected = (response, content) =>
  isExpected(response.status === 204 ? NO_CONTENT : "leases", response, content);

function timeFor({ public_inputs }: { readonly public_inputs?: unknown }): Partial<Call> {
  return { wait_ms: Array.isArray(public_inputs) ? MS_PER_SIGNAL * public_inputs.length : 0 };
}

export function createClient(options: ClientOptions): Client {
  return createClientWith(options, undefined);
}

export function createClientWith(options: ClientOptions, fallback: Fallback | undefined): Client {
  const channel = createChannel(options, fallback);
  const { onWarning = logWarning } = options;

  async function get<Body>(
    path: string,
    expects: Expected,
    options: CallOptions = {},
    more: Partial<Call> = {},
  ): Promise<Body> {
    const { signal, retry_for_ms } = options;
    return json(await channel({ method: "GET", path, expects, signal, retry_for_ms, ...more }));
  }

  /** Sends a GET request to a route that accepts the `consistency` option. */
  function read<Body>(
    path: string,
    expects: Expected,
    options: ReadOptions = {},
    parameters: Parameters<typeof query>[0] = {},
  ): Promise<Body> {
    return get(path + query({ consistency: options.consistency, ...parameters }), expects, options);
  }

  async function remove(path: string, { signal, retry_for_ms }: CallOptions = {}): Promise<void> {
    await channel({ method: "DELETE", path, expects: NO_CONTENT, signal, retry_for_ms });
  }

  function post(
    path: string,
    body: unknown,
    expects: Expected,
    options: CallOptions = {},
    more: Partial<Call> = {},
  ) {
    const { signal, retry_for_ms } = options;
    return channel({ method: "POST", path, body, expects, signal, retry_for_ms, ...more });
  }

  async function postJson<Body>(...request: Parameters<typeof post>): Promise<Body> {
    return json(await post(...request));
  }

  /** Sends a POST request that creates a resource, with an idempotency key that makes it safe to retry. */
  async function create<Body>(
    path: string,
    body: unknown,
    expects: Expected,
    options: WriteOptions = {},
  ): Promise<Body> {
    const key = options.idempotency_key ?? crypto.randomUUID();
    const created = await postJson<Body>(path, body, expects, options, {
      headers: { "idempotency-key": key },
    });
    for (const warning of [Object(created).warnings ?? []].flat()) onWarning(String(warning));
    return created;
  }

  async function listTasks({ signal, retry_for_ms, ...filter }: TaskFilter = {}): Promise<List<TaskView>> {
    const page = await get<List<TaskView>>(
      `/api/v1/tasks${query(filter)}`,
      "items",
      {},
      { signal, retry_for_ms },
    );
    // Older routers ignore the name filter. Don't return unrelated tasks, because the caller might delete
    // them.
    if (filter.name === undefined || page.items.every(({ name }) => name === String(filter.name)))
      return page;
    const message = "filtering tasks by name requires Troika 0.6.0 or later on the cluster";
    throw new ClientError({ code: "version-unknown", status: 200, message, retryable: false });
  }

  function getTask(
    task_id: string,
    options: ReadOptions & { readonly wait?: number } = {},
  ): Promise<TaskAnswer> {
    const { wait, consistency } = options;
    const path = at`/api/v1/tasks/${task_id}` + query({ wait, consistency });
    return get(path, "task_id", options, { wait_ms: (wait ?? 0) * 1_000 });
  }

  async function proofFile(
    task_id: string,
    file: string | undefined,
    expects: Expected,
    { consistency, signal, retry_for_ms }: ReadOptions = {},
  ): Promise<Content> {
    const path = at`/api/v1/tasks/${task_id}/proof` + query({ consistency, file });
    return contentOf(await channel({ method: "GET", path, expects, signal, retry_for_ms }));
  }

  const checkClear = clearCheck<CallOptions>((circuit, options) =>
    get(at`/api/v1/circuits/${circuit}`, "name", options),
  );

  function replicaPath(replica: string | undefined, path: string): string {
    return replica === undefined ? path : at`/replicas/${replica}` + path;
  }

  return {
    tasks: {
      submitMerkle: (task, options) => create("/api/v1/tasks/merkle", task, "task_id", options),
      submit: (circuit, body, options) =>
        naming(
          idsOf(Object(body).files),
          submitting(at`/api/v1/tasks/${circuit}`, [body], async (path) => {
            await checkClear(circuit, body, options);
            return create(path, body, "task_id", options);
          }),
        ),
      get: getTask as TaskCalls["get"],
      list: listTasks,
      async *listAll(filter = {}) {
        // An accidentally undefined name must not select every task.
        if ("name" in filter && filter.name === undefined)
          throw notSent("the name filter is undefined; omit it to list tasks with any name");
        for await (const { items } of pagesOf((from) => listTasks({ ...filter, ...from }))) yield* items;
      },
      attempts: (task_id, options) => read(at`/api/v1/tasks/${task_id}/attempts`, "items", options),
      pipeline: (task_id, options) => read(at`/api/v1/tasks/${task_id}/pipeline`, "request_id", options),
      relatives: (task_id, { limit, cursor, ...options } = {}) =>
        read(at`/api/v1/tasks/${task_id}/relatives`, "parents", options, { limit, cursor }),
      async proof<Result>(task_id: string, { file, ...options }: Parameters<TaskCalls["proof"]>[1] = {}) {
        const is_text = file === "calldata";
        const { text, value } = await proofFile(
          task_id,
          file,
          ofType(is_text ? "text/plain" : "json"),
          options,
        );
        return (is_text ? text : value) as Result;
      },
      calldata: async <Arguments>(task_id: string, options?: ReadOptions) =>
        parseCalldata((await proofFile(task_id, "calldata", CALLDATA, options)).text) as Arguments,
      batch: (items, options) =>
        namingEach(
          items,
          submitting("/api/v1/tasks/batch", items, async (path) => {
            for (const item of Array.isArray(items) ? items : [])
              await checkClear(item?.circuit, item, options);
            return inParts(items, options?.idempotency_key, (items, key) =>
              create(path, { items }, "items", { ...options, idempotency_key: key }),
            );
          }),
        ),
      bulk: async (request, options) =>
        postJson("/api/v1/tasks/bulk", request, "matched", options, { wait_ms: BULK_MS }),
      cancel: async (task_id, options) =>
        postJson(at`/api/v1/tasks/${task_id}/cancel`, undefined, "task_id", options),
      retry: async (task_id, options) =>
        postJson(at`/api/v1/tasks/${task_id}/retry`, undefined, "task_id", options),
      delete: (task_id, { signal, retry_for_ms } = {}) =>
        deleting(channel, { path: at`/api/v1/tasks/${task_id}`, signal, retry_for_ms }, "task-not-found"),
      wait: ((task_id: string, options: Parameters<typeof waitForTask>[2]) => {
        for (const name in options)
          if (/^timeout(Ms)?$/.test(name)) onWarning(`${name} was ignored; use timeout_ms`);
        return waitForTask(channel, task_id, options);
      }) as TaskCalls["wait"],
      waitMany: waitForTasks.bind(undefined, channel) as TaskCalls["waitMany"],
    },
    workers: {
      register: async (worker, options) =>
        withLeases(await post("/api/v1/workers", worker, "leases", options)),
      async pull(worker_id, pull, options) {
        const wait_ms = (pull.wait ?? 0) * 1_000;
        const response = await post(at`/api/v1/workers/${worker_id}/pull`, pull, PULLED, options, {
          wait_ms,
        });
        if (response.status === 204) return [];
        return (await withLeases(response)).leases;
      },
      hints: (worker_id, boot_id, signal) => new WorkHints(options, { worker_id, boot_id }, signal, fallback),
      heartbeat: async (worker_id, beat, options) =>
        postJson(at`/api/v1/workers/${worker_id}/heartbeat`, beat, "leases", options),
      complete: async (lease_id, completion, options) =>
        withLeases(
          await naming(
            idsOf([completion.proof]),
            post(
              at`/api/v1/leases/${lease_id}/complete`,
              completion,
              "task_id",
              options,
              timeFor(completion),
            ),
          ),
        ),
      fail: async (lease_id, failure, options) =>
        postJson(at`/api/v1/leases/${lease_id}/fail`, failure, "task_id", options),
      release: async (lease_id, release, options) =>
        postJson(at`/api/v1/leases/${lease_id}/release`, release, "task_id", options),
      async drain(worker_id, options) {
        await postJson(at`/api/v1/workers/${worker_id}/drain`, {}, "draining", options);
      },
      remove: async (worker_id, options) => remove(at`/api/v1/workers/${worker_id}`, options),
      get: (worker_id, options) => read(at`/api/v1/workers/${worker_id}`, "worker_id", options),
      list: ({ state, circuit, limit, cursor, ...options } = {}) =>
        read("/api/v1/workers", "items", options, { state, circuit, limit, cursor }),
    },
    events: {
      append: (event, options) => create("/events", { event }, "log_index", options),
      list: ({ after, limit, include, wait, consistency, ...options } = {}) =>
        get(`/events${query({ after, limit, include, wait, consistency })}`, "events", options, {
          wait_ms: (wait ?? 0) * 1_000,
        }),
      stream: (options) => followEvents(channel, options),
    },
    files: fileCalls(channel, options.retry_for_ms),
    operations: operationCalls(channel, options),
    circuits: {
      list: ({ limit, cursor, ...options } = {}) =>
        read("/api/v1/circuits", "items", options, {
          limit,
          cursor,
          inputs: options.inputs ? "true" : undefined,
        }),
      get: (circuit, options) =>
        read(at`/api/v1/circuits/${circuit}`, "name", options, {
          inputs: options?.inputs ? "true" : undefined,
        }),
      put: async (circuit, body, { signal, retry_for_ms } = {}) => {
        const path = at`/api/v1/circuits/${circuit}`;
        const sent = channel({
          method: "PUT",
          path,
          body,
          expects: "name",
          signal,
          retry_for_ms,
          wait_ms: KEY_CHECK_MS_MAX,
        });
        return json(await naming(idsOf(Object(body).artifacts), sent));
      },
      retire: async (circuit, options) => remove(at`/api/v1/circuits/${circuit}`, options),
      pause: async (circuit, options) =>
        postJson(at`/api/v1/circuits/${circuit}/pause`, undefined, "paused", options),
      resume: async (circuit, options) =>
        postJson(at`/api/v1/circuits/${circuit}/resume`, undefined, "paused", options),
      verify: async (check, options) =>
        postJson("/api/v1/proofs/verify", check, "valid", options, timeFor(check)),
    },
    cluster: {
      ...backupCalls(channel),
      get: (options) => get("/api/v1/cluster", "members", options),
      add: async (member, options) => postJson("/api/v1/cluster/members", member, "request_id", options),
      promote: async (node_id, options) =>
        postJson(at`/api/v1/cluster/members/${node_id}/promote`, undefined, "request_id", options),
      async remove(node_id, { signal, retry_for_ms } = {}) {
        const path = at`/api/v1/cluster/members/${node_id}`;
        const wait_ms = REMOVAL_MS;
        return json(await channel({ method: "DELETE", path, wait_ms, signal, retry_for_ms }));
      },
      transferLeadership: async (to, options) =>
        postJson("/api/v1/cluster/leader/transfer", to === undefined ? {} : { to }, "leader", options),
      finalize: async (options) => postJson("/api/v1/cluster/finalize", undefined, "rules", options),
      checkpoint: async (options) =>
        postJson("/api/v1/cluster/checkpoint", undefined, "checkpoints", options),
    },
    tokens: {
      list: (options) => get("/api/v1/tokens", "items", options),
      put: async (name, body, options) =>
        postJson(at`/api/v1/tokens/${name}`, body, "role", options, { method: "PUT" }),
      revoke: async (name, options) =>
        postJson(at`/api/v1/tokens/${name}`, undefined, "variable", options, { method: "DELETE" }),
    },
    service: (options) => get("/", "endpoints", options),
    overview: (options) => get("/api/v1/overview", "request_id", options),
    history: ({ step, from, ...options } = {}) =>
      read("/api/v1/history", "request_id", options, { step, from }),
    session: (options) => get("/api/v1/session", "request_id", options),
    health: (replica, options) =>
      get(replicaPath(replica, "/health"), HEALTH, { retry_for_ms: 0, ...options }, { accept: isHealth }),
    status: (replica, options) =>
      get(replicaPath(replica, "/status"), "node_id", { retry_for_ms: 0, ...options }),
    async ready({ signal } = {}) {
      const response = await channel({
        method: "GET",
        path: "/readyz",
        accept: ({ status }) => status === 503,
        expects: (response, content) => !response.ok || isExpected("ready", response, content),
        signal,
        retry_for_ms: 0,
      });
      return response.ok;
    },
    async metrics(replica, { signal, retry_for_ms = 0 } = {}) {
      const path = replicaPath(replica, "/metrics");
      const expects = ofType("text/plain");
      return (await contentOf(await channel({ method: "GET", path, expects, signal, retry_for_ms }))).text;
    },
    async fault(replica, action, { delay_ms, drop_rate, ...options } = {}) {
      await postJson(at`/api/v1/faults/${replica}`, { action, delay_ms, drop_rate }, "request_id", options);
    },
  };
}

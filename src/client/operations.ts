/** Submits operations, reads them, and runs handlers for committed operations in log order. */
import type { OperationResponse, OperationView } from "../api/operations.ts";
import type { List } from "../api/tasks.ts";
import { backoff } from "./backoff.ts";
import { exportedLines } from "./backup.ts";
import { type Channel, pause, retryPeriodMs } from "./channel.ts";
import type {
  CallOptions,
  ClientOptions,
  CommittedOperation,
  OperationCalls,
  OperationFilter,
  ReadOptions,
} from "./client.ts";
import { ClientError } from "./errors.ts";
import { followEvents } from "./event-stream.ts";
import { at, json, query } from "./paths.ts";

const OPERATIONS = "/api/v1/operations";
const PAGE = 500;
const IMPORT_POLL_MS = 250;

export function operationCalls(channel: Channel, client: ClientOptions): OperationCalls {
  function read(path: string, expects: string, { signal, retry_for_ms }: CallOptions): Promise<Response> {
    return channel({ method: "GET", path, expects, signal, retry_for_ms });
  }

  function page({ state, after, limit, consistency, ...options }: OperationFilter): Promise<Response> {
    return read(`${OPERATIONS}${query({ state, after, limit, consistency })}`, "items", options);
  }

  async function put(...[operationId, operation, options = {}]: Parameters<OperationCalls["put"]>) {
    const { wait, signal } = options;
    const retryForMs = retryPeriodMs(options.retry_for_ms ?? client.retry_for_ms ?? undefined);
    let deadline: number | undefined;
    for (;;) {
      const response = await channel({
        method: "PUT",
        path: at`/api/v1/operations/${operationId}` + query({ wait }),
        body: operation,
        expects: "committed",
        wait_ms: (wait ?? 0) * 1_000,
        signal,
        retry_for_ms: deadline === undefined ? retryForMs : Math.max(0, deadline - Date.now()),
      });
      const reply = await json<OperationResponse>(response);
      deadline ??= Date.now() + retryForMs;
      // A leader change can discard an uncommitted operation, in which case retrying the PUT resubmits it.
      if (reply.committed || wait !== undefined || Date.now() >= deadline) return reply;
      await pause(backoff(0), signal);
    }
  }

  /**
   * Yields the operations committed after the log index `after`, one page at a time. Returns the log index
   * that we have caught up to.
   */
  async function* listCommitted(
    after: number,
    options: CallOptions,
  ): AsyncGenerator<CommittedOperation, number> {
    for (let from = after; ; ) {
      const response = await page({ ...options, state: "COMMITTED", after: from, limit: PAGE });
      const seen = Number(response.headers.get("x-raft-applied-index") ?? 0);
      const { items, next_cursor } = await json<List<OperationView>>(response);
      for (const { operation_id, type, payload, log_index, term } of items)
        yield { operation_id, type, payload, log_index, term };
      if (next_cursor === undefined) return Math.max(from, seen);
      from = Number(next_cursor);
    }
  }

  async function* committed(
    options: Parameters<OperationCalls["committed"]>[0],
  ): AsyncGenerator<CommittedOperation, never> {
    for (let { after } = options; ; ) {
      try {
        // An operation's log entry produces only one event, so resuming from position `.0` can't skip any.
        const events = followEvents(channel, { ...options, after: `${after}.0`, include: "system" });
        for await (const { event } of events) {
          const operation = operationOf(event);
          if (operation === undefined || operation.log_index <= after) continue;
          after = operation.log_index;
          yield operation;
        }
      } catch (error) {
        if (!(error instanceof ClientError) || error.code !== "events-compacted") throw error;
        // Catch up from the list of operations, which are retained longer than their events.
        const before = after;
        after = yield* listCommitted(after, options);
        // If we made no progress, an import is still running, so wait before polling again.
        if (after === before) await pause(IMPORT_POLL_MS, options.signal);
      }
    }
  }

  return {
    put,
    get: async (operationId, { consistency, ...options } = {}) =>
      json(
        await read(at`/api/v1/operations/${operationId}` + query({ consistency }), "operation_id", options),
      ),
    list: async (filter = {}) => json(await page(filter)),
    export: (options) => exportOperations(channel, options),
    committed,
    async handle(handler, options) {
      for await (const operation of committed(options)) await handler(operation);
      throw new Error("the stream of operations ended unexpectedly");
    },
  };
}

function operationOf(event: object): CommittedOperation | undefined {
  const { System } = event as { readonly System?: { readonly "operation.committed"?: CommittedOperation } };
  return System?.["operation.committed"];
}

async function* exportOperations(
  channel: Channel,
  options?: ReadOptions,
): AsyncGenerator<OperationView, void> {
  for await (const line of await exportedLines(channel, OPERATIONS, options))
    yield JSON.parse(line) as OperationView;
}

/**
 * Controls the clients' test drivers. A driver is a program that reads one JSON operation per line, runs it
 * with its client, and prints a one-line response.
 */
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import type { FieldError } from "../../src/api/problem.ts";
import type { StoredFile, TaskFilter } from "../../src/client/index.ts";

/**
 * A submission with the same options as the API, except that `input` is JSON text and `files` are local
 * paths.
 */
export interface Request {
  readonly input?: string;
  readonly files?: Readonly<Record<string, string>>;
  readonly [option: string]: unknown;
}

export type Operation = Action & {
  /** The driver cancels a submission, batch or upload once this file exists, and reports `interrupted`. */
  readonly cancel_on?: string;
};

type Action =
  /** `submit_new` returns `{id, existed}`. */
  | { do: "submit" | "submit_new"; circuit: string; request: Request }
  /** Python passes an iterator, unless `as_list` is set. */
  | { do: "batch"; circuit: string; requests: readonly Request[]; as_list?: boolean }
  /**
   * Submits one task for each amount, with the input `{id, amount}` in one object that it keeps changing.
   * It does so as eagerly as its language allows, and returns the task IDs.
   */
  | { do: "reuse"; circuit: string; id: string; amounts: readonly number[] }
  | { do: "wait"; id: string; timeout_ms: number; path: string }
  /**
   * Waits for `ids`, and adds `later` to the same wait once the first task finishes. Returns `{id, status}`
   * for each task, in order of completion. Only Python supports `timeout_ms`, and appends "timeout" to the
   * list when it expires.
   */
  | { do: "wait_many"; ids: readonly string[]; later: readonly string[]; timeout_ms?: number }
  /** Runs a separate wait for each ID concurrently, and returns the statuses. */
  | { do: "wait_each"; ids: readonly string[] }
  /**
   * Returns numbers in decimal, and bytes as `0x` hex. Rust leaves the types to the caller, so it returns
   * every value as hex.
   */
  | { do: "calldata"; id: string }
  /** Returns the task IDs from all pages. */
  | {
      do: "list";
      filter: Pick<
        TaskFilter,
        "status" | "circuit" | "worker_id" | "tag" | "name" | "file" | "created_before" | "limit"
      >;
    }
  | { do: "cancel" | "retry" | "delete"; id: string }
  /** The next three operations use in-memory files, encoded as hex. `read` returns a task's result. */
  | { do: "upload_bytes"; hex: string }
  | { do: "submit_bytes"; circuit: string; files: Readonly<Record<string, string>>; request?: Request }
  | { do: "read"; id: string }
  /** Overrides the one-minute timeout after which a stalled transfer is retried. */
  | { do: "stall_after"; ms: number }
  | { do: "upload"; path: string }
  /** Submits a task whose only file is the result of an earlier `upload`. */
  | { do: "submit_upload"; circuit: string; file: StoredFile }
  | { do: "download"; file: StoredFile; path: string }
  | { do: "call"; method: string; path: string; body?: unknown };

/**
 * A driver's response. `error.code` is an API error code, `timeout`, `interrupted`, `local`, or the status of
 * a task that finished without a result.
 */
export interface DriverResponse<Value = unknown> {
  readonly value?: Value;
  readonly error?: {
    readonly code: string;
    readonly message: string;
    readonly retryable: boolean;
    /** The `error_code` of a task that finished without a result. */
    readonly error_code?: string | undefined;
    readonly fields?: readonly FieldError[];
  };
}

export function startDriver(
  [program = "", ...args]: readonly string[],
  variables: object,
  retryForMs = 60_000,
) {
  const child = spawn(program, [...args, String(retryForMs)], { env: { ...process.env, ...variables } });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  let log = "";
  child.stderr.on("data", (text) => (log += text));

  async function ask<Value>(operation: Operation): Promise<DriverResponse<Value>> {
    child.stdin.write(`${JSON.stringify(operation)}\n`);
    const { done, value } = await lines.next();
    if (done) throw new Error(`the driver has ended: ${log}`);
    return JSON.parse(value);
  }

  /** Runs an operation and returns its value, or throws if it fails. */
  async function run<Value = string>(operation: Operation): Promise<Value> {
    const { value, error } = await ask<Value>(operation);
    if (error !== undefined) throw new Error(`${operation.do}: ${JSON.stringify(error)}\n${log}`);
    return value as Value;
  }

  return { ask, run, stderr: () => log, pid: child.pid, stop: () => void child.kill("SIGKILL") };
}

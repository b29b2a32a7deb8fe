/**
 * Formats API errors as `application/problem+json` (RFC 9457), with a fixed set of codes. The extra `success`
 * and `error` fields let a client detect a failure and read its message from the body alone.
 */
import type { z } from "zod";
import type { problemSchema } from "./fields.ts";
import type { ProblemCode } from "./problem-codes.ts";

export { isProblemCode, type ProblemCode, problemCodes } from "./problem-codes.ts";

interface ProblemKind {
  readonly status: number;
  readonly title: string;
  /** Whether retrying the same request may succeed. */
  readonly retryable: boolean;
}

const kinds = {
  "invalid-request": { status: 400, title: "Invalid request", retryable: false },
  unauthorized: { status: 401, title: "Authentication required", retryable: false },
  "origin-not-allowed": { status: 403, title: "Origin not allowed", retryable: false },
  "role-not-allowed": { status: 403, title: "Role not allowed", retryable: false },
  "circuit-not-allowed": { status: 403, title: "Circuit not allowed", retryable: false },
  "not-owner": { status: 403, title: "Owned by another token", retryable: false },
  "not-found": { status: 404, title: "Not found", retryable: false },
  "task-not-found": { status: 404, title: "Task not found", retryable: false },
  "proof-not-found": { status: 404, title: "No proof yet", retryable: false },
  "circuit-unknown": { status: 404, title: "Circuit not found", retryable: false },
  "replica-unknown": { status: 404, title: "Replica not found", retryable: false },
  "member-unknown": { status: 404, title: "Member not found", retryable: false },
  "token-unknown": { status: 404, title: "Token not found", retryable: false },
  "operation-not-found": { status: 404, title: "Operation not found", retryable: false },
  "worker-unknown": { status: 404, title: "Worker not registered", retryable: false },
  "lease-unknown": { status: 404, title: "Lease not found", retryable: false },
  "file-not-found": { status: 404, title: "File not found", retryable: false },
  "method-not-allowed": { status: 405, title: "Method not allowed", retryable: false },
  "lease-superseded": { status: 409, title: "Lease superseded", retryable: false },
  "count-mismatch": { status: 409, title: "Unexpected number of tasks", retryable: false },
  "task-conflict": { status: 409, title: "Task status conflict", retryable: false },
  "circuit-exists": { status: 409, title: "Circuit name already in use", retryable: false },
  "circuit-retired": { status: 409, title: "Circuit retired", retryable: false },
  "circuit-limit": { status: 409, title: "Too many circuits", retryable: false },
  "tokens-off": { status: 409, title: "Cluster runs without tokens", retryable: false },
  "token-conflict": { status: 409, title: "Token conflict", retryable: false },
  "token-limit": { status: 409, title: "Too many tokens", retryable: false },
  "boot-superseded": { status: 409, title: "Worker process superseded", retryable: false },
  "member-exists": { status: 409, title: "Already a member", retryable: false },
  "member-of-another-group": { status: 409, title: "Member of another cluster", retryable: false },
  "not-a-voter": { status: 409, title: "Not a voter", retryable: false },
  "learner-behind": { status: 409, title: "Learner has not caught up", retryable: true },
  "removal-unsafe": { status: 409, title: "Removal not safe", retryable: true },
  "change-in-progress": { status: 409, title: "Change in progress", retryable: true },
  "group-not-empty": { status: 409, title: "Cluster not empty", retryable: false },
  "import-gap": { status: 409, title: "Lines are missing", retryable: false },
  "proof-mismatch": { status: 409, title: "Another proof was accepted", retryable: false },
  "file-complete": { status: 409, title: "File already complete", retryable: false },
  "file-incomplete": { status: 409, title: "Parts are missing", retryable: false },
  "file-in-use": { status: 409, title: "File in use", retryable: false },
  "file-limit": { status: 409, title: "File storage limit reached", retryable: false },
  "file-lost": { status: 410, title: "File missing from the store", retryable: false },
  "events-compacted": { status: 410, title: "Events unavailable at this position", retryable: false },
  "too-large": { status: 413, title: "Too large", retryable: false },
  "range-not-satisfiable": { status: 416, title: "Range outside the file", retryable: false },
  "hash-mismatch": { status: 422, title: "File hash mismatch", retryable: false },
  "proof-invalid": { status: 422, title: "Proof invalid", retryable: false },
  "key-refused": { status: 422, title: "Verifying key rejected", retryable: false },
  "idempotency-key-reused": { status: 422, title: "Idempotency key reused", retryable: false },
  "operation-id-reused": { status: 422, title: "Operation ID reused", retryable: false },
  "operation-failed": { status: 422, title: "Operation failed", retryable: false },
  "import-invalid": { status: 422, title: "Line cannot be imported", retryable: false },
  "upgrade-required": { status: 426, title: "WebSocket required", retryable: false },
  "rate-limited": { status: 429, title: "Too many requests", retryable: true },
  "command-failed": { status: 500, title: "Command failed", retryable: false },
  internal: { status: 500, title: "Internal error", retryable: true },
  misconfigured: { status: 500, title: "Configuration error", retryable: false },
  "no-leader": { status: 503, title: "No leader", retryable: true },
  "not-founded": { status: 503, title: "Cluster not initialized yet", retryable: true },
  "storage-lost": { status: 503, title: "Replica lost its storage", retryable: true },
  "storage-damaged": { status: 503, title: "Replica's storage is damaged", retryable: true },
  "replica-failed": { status: 503, title: "Replica keeps failing", retryable: true },
  "state-differs": { status: 503, title: "Replica state differs", retryable: true },
  removed: { status: 503, title: "Replica removed", retryable: true },
  "transfer-failed": { status: 503, title: "Leadership transfer failed", retryable: true },
  "import-in-progress": { status: 503, title: "Import in progress", retryable: true },
  overloaded: { status: 503, title: "Overloaded", retryable: true },
  "upgrade-pending": { status: 409, title: "Upgrade pending", retryable: false },
  "version-unknown": { status: 503, title: "Replica runs an older release", retryable: true },
  "replica-stopped": { status: 503, title: "Replica stopped", retryable: true },
  "replica-unreachable": { status: 503, title: "Replica unreachable", retryable: true },
  "not-configured": { status: 503, title: "Not configured", retryable: false },
  "no-file-store": { status: 503, title: "No file store", retryable: false },
  "store-failed": { status: 503, title: "File store failed", retryable: true },
  // We use 503 instead of 408, so that every client retries the part.
  "upload-too-slow": { status: 503, title: "Upload too slow", retryable: true },
  "not-available": { status: 503, title: "Not available in this version", retryable: false },
  "commit-outcome-unknown": { status: 504, title: "Commit outcome unknown", retryable: true },
} as const satisfies Record<ProblemCode, ProblemKind>;

const DEFAULT_HTTP_HINTS: Partial<Record<ProblemCode, string>> = {
  "circuit-unknown": "GET /api/v1/circuits lists the available circuits",
  "task-not-found":
    "check the ID, or list your tasks with GET /api/v1/tasks; finished tasks are deleted after the retention period",
  "proof-not-found":
    "GET /api/v1/tasks/{task_id}?wait=25 waits for the task to finish, and shows its error if it failed",
  "worker-unknown": "GET /api/v1/workers lists the workers, and POST /api/v1/workers registers one",
  "token-unknown": "GET /api/v1/tokens lists the tokens",
};

/**
 * One invalid field. `pointer` is a JSON pointer into the body, and `detail` is a message that includes the
 * field's name.
 */
export interface FieldError {
  readonly pointer: string;
  readonly detail: string;
}

/** An expected failure, without the fields that depend on the request. */
export interface Problem {
  readonly code: ProblemCode;
  /**
   * The error message. Every client displays it, so it must say what it refers to, and any advice must apply
   * to all clients.
   */
  readonly detail: string;
  /** Advice about routes, headers or curl, which the CLI and the client libraries don't show. */
  readonly http_hint?: string;
  readonly errors?: readonly FieldError[];
  /** Set to false to mark this error as non-retryable even though its code is normally retryable. */
  readonly retryable?: false | undefined;
  /** Sent as `Retry-After` with status 429 or 503, in whole seconds. The default is 1 s. */
  readonly retry_after_ms?: number;
  readonly headers?: Readonly<Record<string, string>>;
  /** Set if the router and a running host can't authenticate each other. It isn't part of the response. */
  readonly mismatch?: "certificate-expired" | "wrong-key" | undefined;
  /** Additional fields of the response. */
  readonly extra?: Readonly<Record<string, unknown>>;
}

export type Result<Value> =
  { readonly ok: true; readonly value: Value } | { readonly ok: false; readonly problem: Problem };

/** A non-streaming response. The router adds its own headers before converting this to a `Response`. */
export interface Reply {
  readonly status: number;
  readonly body: string | null;
  readonly headers: Readonly<Record<string, string>>;
}

export type ProblemBody = z.output<typeof problemSchema> & { readonly code: ProblemCode };

export function problem(
  code: ProblemCode,
  detail: string,
  more: Omit<Problem, "code" | "detail"> = {},
): Problem {
  return { code, detail, ...more };
}

export function problemStatus(code: ProblemCode): number {
  return kinds[code].status;
}

export function problemTitle(code: ProblemCode): string {
  return kinds[code].title;
}

export function problemIsRetryable(code: ProblemCode): boolean {
  return kinds[code].retryable;
}

export function problemBody(
  failure: Problem,
  request: { readonly instance: string; readonly request_id: string },
): ProblemBody {
  const { status, title, retryable } = kinds[failure.code];
  const hint = failure.http_hint ?? DEFAULT_HTTP_HINTS[failure.code];
  return {
    type: `urn:troika:problem:${failure.code}`,
    title,
    status,
    detail: failure.detail,
    ...(hint !== undefined && { http_hint: hint }),
    instance: request.instance,
    code: failure.code,
    retryable: failure.retryable ?? retryable,
    request_id: request.request_id,
    ...(failure.errors === undefined ? {} : { errors: [...failure.errors] }),
    success: false,
    error: failure.detail,
    ...failure.extra,
  };
}

export function problemReply(
  failure: Problem,
  request: { readonly instance: string; readonly request_id: string },
): Reply {
  const { status } = kinds[failure.code];
  const waitMs = failure.retry_after_ms ?? 1_000;
  const retries = (status === 429 || status === 503) && failure.retryable !== false;
  return {
    status,
    body: JSON.stringify(problemBody(failure, request)),
    headers: {
      ...failure.headers,
      "content-type": "application/problem+json",
      ...(retries ? { "retry-after": String(Math.max(1, Math.ceil(waitMs / 1_000))) } : {}),
    },
  };
}

/** `ClientError`, and helpers for classifying errors. */
import type { OperationBatchResult } from "../api/operations.ts";
import type { FieldError } from "../api/problem.ts";
import type { ProblemCode } from "../api/problem-codes.ts";
import { connectionFailure, neverConnected, reasonOf } from "./node-fetch.ts";

export { reasonOf };

export class ClientError extends Error {
  override readonly name = "ClientError";
  /**
   * An API error code, `unreachable` if no address responded, or `unexpected-answer` if the response didn't
   * come from Troika.
   */
  declare readonly code: ProblemCode | "unreachable" | "unexpected-answer";
  /**
   * What must change for the call to succeed. With `input`, a task's input was rejected. With `outage`, the cluster
   * is unavailable or busy. Anything else is `usage`, such as a wrong token, address, circuit or option.
   */
  declare readonly kind: "input" | "outage" | "usage";
  /** The HTTP status, or 0 if there was no response or the client refused to send the request. */
  declare readonly status: number;
  /** Whether the same call may succeed later. */
  declare readonly retryable: boolean;
  declare readonly request_id: string | undefined;
  declare readonly errors: readonly FieldError[];
  declare readonly retry_after_ms: number | undefined;
  /**
   * For `lease-unknown`, identifies the cluster that didn't recognize the lease. It changes when a cluster is
   * recreated for a restore.
   */
  declare readonly founding_id: string | undefined;
  /** For `lease-unknown`, how long ago the cluster finished importing a backup, if it has imported one. */
  declare readonly import_age_ms: number | undefined;
  /** For `proof-invalid`, set if a zkVM proof has the wrong program, version or mode. */
  declare readonly wrong_prover: true | undefined;
  /** For `proof-invalid`, set if a zkVM proof fails the pairing check, as a proof of another program does. */
  declare readonly pairing_failed: true | undefined;
  /** If `operations.batch` failed because items were rejected, the result of every item. */
  declare readonly items: readonly OperationBatchResult[] | undefined;

  constructor({
    message,
    cause,
    errors = [],
    ...fields
  }: {
    readonly code: ClientError["code"];
    readonly status: number;
    readonly message: string;
    readonly retryable: boolean;
    readonly request_id?: string | undefined;
    readonly errors?: readonly FieldError[] | undefined;
    readonly retry_after_ms?: number | undefined;
    readonly founding_id?: string | undefined;
    readonly import_age_ms?: number | undefined;
    readonly wrong_prover?: true | undefined;
    readonly pairing_failed?: true | undefined;
    readonly items?: readonly OperationBatchResult[] | undefined;
    readonly cause?: unknown;
  }) {
    super(message, { cause });
    const kind = fields.retryable && !isUntrusted(cause) ? "outage" : "usage";
    Object.assign(this, fields, { errors, kind });
  }
}

/**
 * Whether the server's certificate is from an unknown CA. Retrying can't help, because Node loads CAs only at
 * startup.
 */
export function isUntrusted(error: unknown): boolean {
  return connectionFailure(error) === "unknown-ca";
}

/** Creates the error for when `url` doesn't respond. `shown` is how the address appears in the message. */
export function unreachable(url: string, cause: unknown, shown = url): ClientError {
  return noResponse(`cannot reach ${shown}: ${reasonOf(cause, url)}`, cause);
}

export function noResponse(message: string, cause?: unknown): ClientError {
  return new ClientError({ code: "unreachable", status: 0, message, retryable: true, cause });
}

/** Creates an error that a retry won't fix. */
export function permanentError(
  code: ClientError["code"],
  status: number,
  message: string,
  cause?: unknown,
): ClientError {
  return new ClientError({ code, status, message, retryable: false, cause });
}

/** Creates the error for a response that is incomplete or has the wrong form. */
export function badResponse(status: number, message: string): ClientError {
  return new ClientError({ code: "unexpected-answer", status, message, retryable: true });
}

/**
 * Whether Troika itself rejected the request. An error from a proxy doesn't tell us whether the request is
 * valid.
 */
export function isRefusal({ code, retryable, status }: ClientError): boolean {
  return code !== "unexpected-answer" && !retryable && status < 500;
}

/**
 * Returns the server's requested retry delay, if we should honor it. We ignore it for errors such as
 * `no-leader`, because an election takes less than the one-second minimum of `Retry-After`.
 */
export function requestedDelayMs({ code, retry_after_ms }: ClientError): number | undefined {
  return ["overloaded", "rate-limited", "unexpected-answer"].includes(code) ? retry_after_ms : undefined;
}

/** Whether the request may have taken effect despite this error. */
export function isUncertain({ code, status, cause }: ClientError): boolean {
  if (code === "unreachable") return !neverConnected(cause);
  return code === "commit-outcome-unknown" || (code === "unexpected-answer" && status >= 499);
}

/** Like {@link isUncertain}, but also true for an internal error, which can occur after the commit. */
export function mayHaveCommitted(error: ClientError): boolean {
  return isUncertain(error) || error.code === "internal";
}

export function hasCode(error: unknown, ...codes: readonly ClientError["code"][]): error is ClientError {
  return error instanceof ClientError && codes.includes(error.code);
}

/**
 * Returns a `catch` handler that swallows a {@link ClientError} with this code, and rethrows anything else.
 */
export function ignoring(code: ClientError["code"]): (error: unknown) => undefined {
  return (error) => {
    if (!hasCode(error, code)) throw error;
  };
}

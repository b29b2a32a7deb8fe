/** The errors of the client. */
import type { FieldError } from "../api/problem.ts";
import type { ProblemCode } from "../api/problem-codes.ts";
import { connectionFailure, reasonOf } from "./node-fetch.ts";

export { reasonOf };

export class ClientError extends Error {
  override readonly name = "ClientError";
  /** A problem code of the API, `unreachable` if no address answered, or `unexpected-answer` if another server did. */
  readonly code: ProblemCode | "unreachable" | "unexpected-answer";
  /** HTTP status; 0 if no address answered. */
  readonly status: number;
  /** Whether the same call may succeed later. */
  readonly retryable: boolean;
  readonly request_id: string | undefined;
  readonly errors: readonly FieldError[];
  readonly retry_after_ms: number | undefined;
  /** With `lease-unknown`, this is the `founding_id` of the cluster that does not know the lease. */
  readonly founding_id: string | undefined;
  /** With `lease-unknown`, this says how long ago that cluster finished the import of a backup, if it has. */
  readonly import_age_ms: number | undefined;

  constructor(fields: {
    readonly code: ClientError["code"];
    readonly status: number;
    readonly message: string;
    readonly retryable: boolean;
    readonly request_id?: string | undefined;
    readonly errors?: readonly FieldError[] | undefined;
    readonly retry_after_ms?: number | undefined;
    readonly founding_id?: string | undefined;
    readonly import_age_ms?: number | undefined;
    readonly cause?: unknown;
  }) {
    super(fields.message, { cause: fields.cause });
    this.code = fields.code;
    this.status = fields.status;
    this.retryable = fields.retryable;
    this.request_id = fields.request_id;
    this.errors = fields.errors ?? [];
    this.retry_after_ms = fields.retry_after_ms;
    this.founding_id = fields.founding_id;
    this.import_age_ms = fields.import_age_ms;
  }
}

/** Whether the server's certificate is from an unknown CA. Retrying can't help, because Node loads CAs only at startup. */
export function isUntrusted(error: unknown): boolean {
  return connectionFailure(error) === "unknown-ca";
}

/** The error if there was no response from `url`. The message refers to the address as `shown`. */
export function unreachable(url: string, cause: unknown, shown = url): ClientError {
  const message = `cannot reach ${shown}: ${reasonOf(cause, url)}`;
  return new ClientError({ code: "unreachable", status: 0, message, retryable: true, cause });
}

/** Whether Troika itself has refused the request. An answer of a proxy in front of it says nothing about the request. */
export function isRefusal({ code, retryable, status }: ClientError): boolean {
  return code !== "unexpected-answer" && !retryable && status < 500;
}

/** The pause that a server asked for. An election takes less than the second that `Retry-After` can express. */
export function askedPause({ code, retry_after_ms }: ClientError): number | undefined {
  return ["overloaded", "rate-limited", "unexpected-answer"].includes(code) ? retry_after_ms : undefined;
}

/** Whether a request that has failed with this error may have had its effect. */
export function isUncertain({ code, status, cause }: ClientError): boolean {
  if (code === "unreachable")
    return !["refused", "unknown-host", "unknown-ca"].includes(connectionFailure(cause) ?? "");
  return code === "commit-outcome-unknown" || (code === "unexpected-answer" && status >= 499);
}

export function hasCode(error: unknown, ...codes: readonly ClientError["code"][]): error is ClientError {
  return error instanceof ClientError && codes.includes(error.code);
}

/** A handler for `catch`: a {@link ClientError} with this code becomes undefined, and other errors are thrown. */
export function ignoring(code: ClientError["code"]): (error: unknown) => undefined {
  return (error) => {
    if (!hasCode(error, code)) throw error;
  };
}

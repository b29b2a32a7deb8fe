/** The errors of the client. */
import type { FieldError } from "../api/problem.ts";
import type { ProblemCode } from "../api/problem-codes.ts";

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

/** Codes of Node for a certificate that no known authority has signed. */
const UNKNOWN_AUTHORITY: ReadonlySet<unknown> = new Set([
  "DEPTH_ZERO_SELF_SIGNED_CERT",
  "SELF_SIGNED_CERT_IN_CHAIN",
  "UNABLE_TO_GET_ISSUER_CERT",
  "UNABLE_TO_GET_ISSUER_CERT_LOCALLY",
  "UNABLE_TO_VERIFY_LEAF_SIGNATURE",
]);
const CONNECTION_ERRORS: Readonly<Record<string, string>> = {
  ECONNREFUSED: "the connection was refused",
  ENOTFOUND: "there is no such name",
};

/**
 * Whether the server's certificate is from an unknown authority. A repeat cannot help, because a running process learns of
 * no new authority.
 */
export function isUntrusted(error: unknown): boolean {
  return UNKNOWN_AUTHORITY.has(connectionError(error).code);
}

function connectionError(error: unknown): { readonly code?: unknown; readonly message?: unknown } {
  return ((error as Error | undefined)?.cause ?? {}) as { readonly code?: unknown };
}

/** Why `fetch` failed. Its own message is only "fetch failed": Node gives the reason in the cause. */
export function reasonOf(error: unknown): string {
  const { code, message } = connectionError(error);
  if (UNKNOWN_AUTHORITY.has(code))
    return "its certificate is from an unknown authority; set NODE_EXTRA_CA_CERTS to the file of this authority, for example ca.pem";
  const known = CONNECTION_ERRORS[String(code)];
  return known ?? String(message || code || (error instanceof Error ? error.message : error));
}

/** The error if there was no response from `url`. */
export function unreachable(url: string, cause: unknown): ClientError {
  const what = isUntrusted(cause) ? "is not trusted" : "does not answer";
  const message = `${url} ${what}: ${reasonOf(cause)}`;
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
    return !(String(connectionError(cause).code) in CONNECTION_ERRORS || isUntrusted(cause));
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

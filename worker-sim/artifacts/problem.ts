import type { FailureCause } from "../../src/state-machine/records.ts";

export interface ProblemOptions {
  /** What caused the failure. Defaults to `machine`. */
  readonly fault?: FailureCause;
  readonly gone?: boolean;
  readonly isDiskError?: boolean;
  readonly retry_after_ms?: number | undefined;
  readonly cause?: unknown;
}

/** A failure to obtain an artifact. The message includes the URL, what happened and how to fix it. */
export class ArtifactProblem extends Error {
  override readonly name = "ArtifactProblem";
  /**
   * `task` if no pool can get the file, `machine` if another pool might, or `transient` if a retry may
   * succeed.
   */
  readonly fault: FailureCause;
  /** Whether the server rejected the URL or returned a different file. */
  readonly gone: boolean;
  /** Whether this machine's disk is full or isn't writable. */
  readonly isDiskError: boolean;
  readonly retry_after_ms: number | undefined;

  constructor(url: string, detail: string, options: ProblemOptions = {}) {
    super(`${withoutSecrets(url)}: ${detail}`, { cause: options.cause });
    this.fault = options.fault ?? "machine";
    this.gone = options.gone ?? this.fault === "task";
    this.isDiskError = options.isDiskError ?? false;
    this.retry_after_ms = options.retry_after_ms;
  }
}

/**
 * Redacts an error message about a task's file, so that it is safe to show to any API caller. We remove the
 * URL because its path may be secret, and the hash because it would let a reader confirm guesses about the
 * contents. A bucket object key is replaced entirely with `name`, because a partly redacted key would look
 * like a real key that doesn't exist.
 */
export function redactFileMessage(
  message: string,
  name: string,
  { sha256, file_id }: { readonly sha256: string; readonly file_id?: string | undefined },
): string {
  return message
    .replace(/^(?:\w+:\S*|file \S+): /, `file ${name}: `)
    .replaceAll(sha256, "the one in the task")
    .replace(/[\w/-]+/g, (word) => (word.includes(file_id ?? sha256) ? name : word));
}

/** Strips the query and credentials from a URL, so that a presigned URL's signature is never logged. */
function withoutSecrets(text: string): string {
  if (!URL.canParse(text)) return text;
  const { origin, pathname } = new URL(text);
  return origin + pathname;
}

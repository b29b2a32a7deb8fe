import type { FailureCause } from "../../src/state-machine/records.ts";

export interface ProblemOptions {
  /** The default is `machine`. */
  readonly fault?: FailureCause;
  readonly gone?: boolean;
  readonly of_disk?: boolean;
  readonly retry_after_ms?: number | undefined;
  readonly cause?: unknown;
}

/** Why an artefact is not there. The message names the URL, what happened and what to do. */
export class ArtifactProblem extends Error {
  override readonly name = "ArtifactProblem";
  /** `task`: no pool can get the file. `machine`: another one may. `transient`: the same request may succeed soon. */
  readonly fault: FailureCause;
  /** Whether the server refuses the URL, or has another file. */
  readonly gone: boolean;
  /** Whether this machine's disk lacks room, or cannot be written. */
  readonly of_disk: boolean;
  readonly retry_after_ms: number | undefined;

  constructor(url: string, sentence: string, options: ProblemOptions = {}) {
    super(`${withoutSecrets(url)}: ${sentence}`, { cause: options.cause });
    this.fault = options.fault ?? "machine";
    this.gone = options.gone ?? this.fault === "task";
    this.of_disk = options.of_disk ?? false;
    this.retry_after_ms = options.retry_after_ms;
  }
}

/**
 * The message of a problem with a task's file, as every token may read it. The path of a URL can be a secret, and with a hash one
 * can test guesses of the content. The name replaces the whole key of an object, because a key with the name in it does not exist.
 */
export function withName(
  message: string,
  name: string,
  { sha256, file_id }: { readonly sha256: string; readonly file_id?: string | undefined },
): string {
  return message
    .replace(/^(?:\w+:\S*|file \S+): /, `file ${name}: `)
    .replaceAll(sha256, "the one in the task")
    .replace(/[\w/-]+/g, (word) => (word.includes(file_id ?? sha256) ? name : word));
}

/** A presigned URL has its signature in the query, and a log must not show it. */
function withoutSecrets(text: string): string {
  if (!URL.canParse(text)) return text;
  const { origin, pathname } = new URL(text);
  return origin + pathname;
}

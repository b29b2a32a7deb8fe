/**
 * Captures bounded parts of a program's output: a short message for the attempt's error, and a longer excerpt
 * for the operator.
 */
import { truncateMiddle } from "../../src/state-machine/truncate.ts";
import { FailureReason } from "../failures/failure-reason.ts";

const MESSAGE_BYTES_MAX = 2_000;
/** Messages up to this length reach the cluster without being truncated. */
const UNTRUNCATED_LENGTH = 900;
const EXCERPT_END_LENGTH = 32_000;

export type OnProgress = ((share: number) => void) | undefined;

interface Tail {
  take(chunk: string): void;
  /**
   * Returns all of stderr if it is short. Otherwise, returns the fatal error and the last lines, without
   * stack traces.
   */
  text(): string;
  /**
   * Returns the texts to search for signs of a machine fault when the program responds to a job with `error`.
   */
  blamingWith(error: string): readonly string[];
}

/**
 * Creates a collector for stderr. Lines such as `progress 0.4` are passed to `onProgress` instead of being
 * retained.
 */
export function createTail(onProgress: OnProgress): Tail {
  const reason = new FailureReason();
  let [start, end, line] = ["", "", ""];
  function endLine(): void {
    const share = Number(/^progress (\d(?:\.\d+)?)\s*$/.exec(line)?.[1] ?? Number.NaN);
    if (share >= 0 && share <= 1) onProgress?.(share);
    else {
      if (start.length <= UNTRUNCATED_LENGTH) start += line;
      const kind = reason.add(line);
      if (kind !== "trace") end = kind === "fatal" ? "" : (end + line).slice(-2 * MESSAGE_BYTES_MAX);
    }
    line = "";
  }
  return {
    take(chunk) {
      for (const part of chunk.split(/(?<=\n)/)) {
        line = truncateMiddle(line + part, 2 * MESSAGE_BYTES_MAX);
        if (part.endsWith("\n")) endLine();
      }
    },
    blamingWith(error) {
      if (line !== "") endLine();
      return reason.blamingWith(error);
    },
    text() {
      if (line !== "") endLine();
      if (start.length <= UNTRUNCATED_LENGTH) return start.trim();
      const { fatal } = reason;
      if (fatal === "") return lastBytes(end, MESSAGE_BYTES_MAX) || start.slice(0, UNTRUNCATED_LENGTH).trim();
      const after = lastBytes(end, UNTRUNCATED_LENGTH - fatal.length);
      return after === "" ? fatal : `${fatal}\n…\n${after}`;
    },
  };
}

function lastBytes(text: string, bytes: number): string {
  const end = Buffer.from(text.trim()).subarray(-bytes);
  // Truncation may have split a multibyte character, so strip any leading replacement characters.
  return end.toString().replace(/^\uFFFD+/, "");
}

/** Keeps the beginning and the end of one stream. */
class Excerpt {
  #first = "";
  #last = "";
  #length = 0;

  take(chunk: string): void {
    const remaining = EXCERPT_END_LENGTH - this.#first.length;
    this.#first += chunk.slice(0, remaining);
    this.#last = (this.#last + chunk.slice(remaining)).slice(-EXCERPT_END_LENGTH);
    this.#length += chunk.length;
  }

  toString(): string {
    const leftOut = this.#length - this.#first.length - this.#last.length;
    return this.#first + (leftOut > 0 ? `\n[${leftOut} characters omitted]\n` : "") + this.#last;
  }
}

/**
 * Excerpts of the stdout and stderr of one run or job. They may contain inputs, so they must never be logged
 * or sent to the cluster.
 */
export class Transcript {
  readonly stdout = new Excerpt();
  readonly stderr = new Excerpt();

  toString(): string {
    return `==== stdout ====\n${this.stdout}\n==== stderr ====\n${this.stderr}`;
  }
}

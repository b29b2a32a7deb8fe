/** Extracts responses from a long-running program's stdout. */
import { responseIn, type JobResponse } from "./lenient-response.ts";
import { RESULT_BYTES_MAX } from "../subprocess/run-command.ts";
import { type StrictResponses, strictResponseIn } from "./strict-response.ts";

export type Answered = JobResponse & {
  readonly line: string;
  /**
   * Set if the line was too long to read. The real response may still follow, so the program must be stopped.
   */
  readonly oversized?: true;
};

const OVERSIZED: Answered = {
  line: "",
  oversized: true,
  failure: {
    code: 1,
    signal: null,
    stderr: `The program printed a line of more than ${RESULT_BYTES_MAX} bytes to stdout.`,
  },
};

export class ResponseReader {
  readonly #done: string | undefined;
  readonly #strict: StrictResponses | undefined;
  /** The unfinished last line. */
  #rest = "";
  /** Accumulates a JSON object that spans several lines, such as jq's output. */
  #object = "";

  /**
   * @param done The text at the end of the line that reports a finished proof. If undefined, responses are
   *   JSON objects.
   */
  constructor(done: string | undefined, strict?: StrictResponses) {
    this.#done = done;
    this.#strict = strict;
  }

  /** Consumes a chunk of stdout, and returns any responses that are now complete. */
  take(chunk: string): Answered[] {
    const lines = (this.#rest + chunk.replaceAll("\0", "")).split("\n");
    this.#rest = lines.pop() ?? "";
    const answers = lines.flatMap((line) => this.#answerOf(line) ?? []);
    if (this.#object.length + this.#rest.length <= RESULT_BYTES_MAX) return answers;
    [this.#object, this.#rest] = ["", ""];
    return [...answers, OVERSIZED];
  }

  #answerOf(line: string): Answered | undefined {
    const is_done = this.#done !== undefined && line.trimEnd().endsWith(this.#done);
    if (this.#done !== undefined && this.#strict === undefined) return is_done ? { line: "" } : undefined;
    const begun = this.#object;
    this.#object = "";
    if (line.trimEnd() === "{") this.#object = line;
    else if (begun !== "" && !is_done && /^[\s"]/.test(line)) this.#object = begun + line;
    if (this.#object !== "") return undefined;
    const whole = line.startsWith("}") ? begun + line : line;
    const found = this.#strict ? strictResponseIn(whole, this.#done, this.#strict) : responseIn(whole);
    return found && { ...found, line: whole };
  }
}

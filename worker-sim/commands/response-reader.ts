/** Finds the answers in the stdout of a resident program. */
import { responseIn, type JobResponse } from "./lenient-response.ts";
import { RESULT_BYTES_MAX } from "../subprocess/run-command.ts";
import { type StrictResponses, strictResponseIn } from "./strict-response.ts";

export type Answered = JobResponse & {
  readonly line: string;
  /** The line was too long to read, so the real answer may be yet to come, and the program must end. */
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
  /** The lines so far of an object that is printed on several, as jq does. */
  #object = "";

  /** @param done ends the line after a proof. Without it, the answer is a JSON object. */
  constructor(done: string | undefined, strict?: StrictResponses) {
    this.#done = done;
    this.#strict = strict;
  }

  /** Returns the answers that this chunk completes. */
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

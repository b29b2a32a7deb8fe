/**
 * Extracts the reason for a failure from a program's stderr. The last lines are often not the reason, because Go, Rust and Node print
 * the error first and a long stack trace after it.
 */
import { stripVTControlCharacters } from "node:util";
import { shortened } from "../../src/state-machine/shortened.ts";

/** How Go, Rust, C++ and Node begin the message with which they end a program. */
const FATAL =
  /^(?:panic: |fatal error: |runtime: out of memory|SIG[A-Z]+: |thread '.* panicked at |The application panicked|memory allocation of |terminate called )/i;
/** On x86 Linux, SP1 shows the lines of its guest only in its debug log, after these words. */
const SP1_LOG = /^.* CHILD sp1_\S+: /;
/** SP1 marks each line that its guest prints. RISC Zero marks only the guest's panic, and a guest that runs out of memory panics too. */
const GUEST_FAILED = /^stderr: (?:thread '.* panicked at |memory allocation of )|Guest panicked: /;
const NO_REASON = /^std(?:out|err): |warn|fall(?:ing|s)? ?back/i;
const TRACE_BEGINS =
  /^(?:goroutine \d|runtime stack:|stack backtrace:|-+ Native stack trace|note: run with|\s+at )/i;
/** The last three forms are Node's numbered frames, Go's calls, and its registers. */
const TRACE_GOES_ON = /^(?:$|\s|created by |note: |\.\.\.|\d+: |\S+\(.*\)$|\w+ +0x)/;
/** Rust and C++ give the message on the next line, and its causes after that. */
const FATAL_LINES = 4;
const FATAL_LENGTH_MAX = 600;
const LAST_LINES = 5;
/** Matches the start of a Python traceback, even after a child's output without a newline. It skips the nested tracebacks of an exception group. */
const PYTHON_TRACEBACK = /(?: {2}\+ Exception Group |(?<!\| ))Traceback \(most recent call last\):$/;
const PYTHON_CHAIN = /^(?:During handling of the above exception|The above exception was the direct cause)/;
const RUST_PANIC = /^thread '.* panicked at /;
/** After more lines than this, the program has survived the exception or panic. */
const REPORT_LINES_MAX = 20;

/** A traceback or a panic, which may be a wrapper's report that its child has failed. */
interface Report {
  readonly is_panic: boolean;
  /** The value of `blaming` before the report began, which may be the child's last output. */
  readonly before: string;
  lines: number;
}

export class FailureReason {
  #fatal: string[] = [];
  #fatal_goes_on = false;
  #of_guest = false;
  #in_trace = false;
  #in_python_frames = false;
  #last: string[] = [];
  #report: Report | undefined;

  /** Takes the next line, and says what it belongs to. */
  add(printed: string): "fatal" | "trace" | "other" {
    const line = stripVTControlCharacters(printed).replace(SP1_LOG, "").trimEnd();
    this.#in_trace = TRACE_BEGINS.test(line) || (this.#in_trace && TRACE_GOES_ON.test(line));
    this.#fatal_goes_on &&= !this.#in_trace && this.#fatal.length < FATAL_LINES;
    if (this.#in_trace) return "trace";
    const is_frame = this.#followReport(line);
    // Later panics usually follow from the first one.
    const of_guest = !this.#of_guest && GUEST_FAILED.test(line);
    if (of_guest || (this.#fatal.length === 0 && FATAL.test(line))) {
      this.#of_guest = of_guest;
      this.#fatal = [];
      this.#fatal_goes_on = true;
    }
    if (line !== "" && this.#fatal_goes_on) this.#fatal.push(line);
    if (!is_frame) this.#remember(line);
    return this.#fatal_goes_on ? "fatal" : "other";
  }

  #remember(line: string): void {
    if (line !== "" && !NO_REASON.test(line)) this.#last = [...this.#last, line].slice(-LAST_LINES);
  }

  /** Returns whether the line only quotes Python code, or begins such lines. */
  #followReport(line: string): boolean {
    const traceback = PYTHON_TRACEBACK.exec(line);
    if (traceback !== null) this.#remember(line.slice(0, traceback.index));
    const begins = traceback === null ? RUST_PANIC.test(line) : !PYTHON_CHAIN.test(this.#last.at(-1) ?? "");
    if (begins) this.#report = { is_panic: traceback === null, before: this.blaming, lines: 0 };
    else if (this.#report !== undefined && /^\S/.test(line)) this.#report.lines++;
    this.#in_python_frames = traceback !== null || (this.#in_python_frames && /^ +[^ |]/.test(line));
    return this.#in_python_frames;
  }

  /** The panic or fatal error; empty if there was none. */
  get fatal(): string {
    return shortened(this.#fatal.join("\n"), FATAL_LENGTH_MAX);
  }

  /** The text to search for signs of a machine fault. It is empty if a zkVM guest has failed, because the guest has the same memory on every machine. */
  get blaming(): string {
    return this.#of_guest ? "" : this.fatal || this.#last.join("\n");
  }

  /**
   * Returns the texts to search for signs of a machine fault, after a program has answered a job with this error. The program may wrap the
   * real prover, whose last output then comes before the wrapper's own traceback or panic.
   */
  blamingWith(error: string): readonly string[] {
    if (this.#of_guest || GUEST_FAILED.test(error)) return [];
    const { is_panic = false, before = "", lines = 0 } = this.#report ?? {};
    const is_wrappers = lines <= REPORT_LINES_MAX && (!is_panic || error.startsWith("panic: "));
    return is_wrappers ? [before, this.blaming] : [this.blaming];
  }
}

export function blamingText(message: string): string {
  const reason = new FailureReason();
  for (const line of message.split("\n")) reason.add(line);
  return reason.blaming;
}

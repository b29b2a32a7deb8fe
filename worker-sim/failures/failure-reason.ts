/**
 * Extracts the reason for a failure from a program's stderr. The last lines are often not the reason, because
 * Go, Rust and Node print the error first and a long stack trace after it.
 */
import { stripVTControlCharacters } from "node:util";
import { truncateMiddle } from "../../src/state-machine/truncate.ts";

/** Matches the first line of a fatal error from Go, Rust, C++ or Node. */
const FATAL =
  /^(?:panic: |fatal error: |runtime: out of memory|SIG[A-Z]+: |thread '.* panicked at |The application panicked|memory allocation of |terminate called )/i;
/**
 * Matches the prefix of SP1's debug log lines. On x86 Linux, that log is the only place where SP1 prints the
 * output of its guest (the program being proved).
 */
const SP1_LOG = /^.* CHILD sp1_\S+: /;
/**
 * Matches a panic of a zkVM's guest program. SP1 prefixes the guest's output with `stderr: `, and RISC Zero
 * prints `Guest panicked: `. A guest that runs out of memory panics too.
 */
const GUEST_FAILED = /^stderr: (?:thread '.* panicked at |memory allocation of )|Guest panicked: /;
const NO_REASON = /^std(?:out|err): |warn|fall(?:ing|s)? ?back/i;
const TRACE_BEGINS =
  /^(?:goroutine \d|runtime stack:|stack backtrace:|-+ Native stack trace|note: run with|\s+at )/i;
/**
 * Matches a line that continues a stack trace. The last three alternatives are Node's numbered frames, Go's
 * calls, and Go's register dump.
 */
const TRACE_CONTINUES = /^(?:$|\s|created by |note: |\.\.\.|\d+: |\S+\(.*\)$|\w+ +0x)/;
/**
 * How many lines of a fatal error to keep. Rust and C++ print the message on the second line, followed by its
 * causes.
 */
const FATAL_LINES = 4;
const FATAL_LENGTH_MAX = 600;
const LAST_LINES = 5;
/**
 * Matches the start of a Python traceback. The match can begin mid-line, because a child process's output may
 * not end with a newline. Tracebacks nested in an exception group don't match.
 */
const PYTHON_TRACEBACK = /(?: {2}\+ Exception Group |(?<!\| ))Traceback \(most recent call last\):$/;
const PYTHON_CHAIN = /^(?:During handling of the above exception|The above exception was the direct cause)/;
const RUST_PANIC = /^thread '.* panicked at /;
/**
 * If more than this many unindented lines follow a traceback or panic, the program must have recovered from
 * it, so it doesn't explain a later failure.
 */
const REPORT_LINES_MAX = 20;

/**
 * A Python traceback or a Rust panic. It may not be the root cause, because a wrapper that runs the real
 * prover as a child process also prints one when the child fails.
 */
interface Report {
  readonly is_panic: boolean;
  /**
   * The fatal error or the last lines that were printed before this traceback or panic. They may be the
   * child's real error.
   */
  readonly before: string;
  lines: number;
}

export class FailureReason {
  #fatal: string[] = [];
  #inFatal = false;
  #fromGuest = false;
  #inTrace = false;
  #inPythonFrames = false;
  #last: string[] = [];
  #report: Report | undefined;

  /**
   * Consumes the next line of stderr, and returns whether it belongs to a fatal error, to a stack trace, or
   * to neither.
   */
  add(printed: string): "fatal" | "trace" | "other" {
    const line = stripVTControlCharacters(printed).replace(SP1_LOG, "").trimEnd();
    this.#inTrace = TRACE_BEGINS.test(line) || (this.#inTrace && TRACE_CONTINUES.test(line));
    this.#inFatal &&= !this.#inTrace && this.#fatal.length < FATAL_LINES;
    if (this.#inTrace) return "trace";
    const isFrame = this.#followReport(line);
    // The first fatal error is kept, because later ones usually follow from it. Only a panic of a zkVM's
    // guest program replaces it.
    const fromGuest = !this.#fromGuest && GUEST_FAILED.test(line);
    if (fromGuest || (this.#fatal.length === 0 && FATAL.test(line))) {
      this.#fromGuest = fromGuest;
      this.#fatal = [];
      this.#inFatal = true;
    }
    if (line !== "" && this.#inFatal) this.#fatal.push(line);
    if (!isFrame) this.#remember(line);
    return this.#inFatal ? "fatal" : "other";
  }

  #remember(line: string): void {
    if (line !== "" && !NO_REASON.test(line)) this.#last = [...this.#last, line].slice(-LAST_LINES);
  }

  /**
   * Tracks the latest Python traceback or Rust panic in `#report`. Returns whether the line is the header or
   * a frame of a Python traceback.
   */
  #followReport(line: string): boolean {
    const traceback = PYTHON_TRACEBACK.exec(line);
    if (traceback !== null) this.#remember(line.slice(0, traceback.index));
    const begins = traceback === null ? RUST_PANIC.test(line) : !PYTHON_CHAIN.test(this.#last.at(-1) ?? "");
    if (begins) this.#report = { is_panic: traceback === null, before: this.blaming, lines: 0 };
    else if (this.#report !== undefined && /^\S/.test(line)) this.#report.lines++;
    this.#inPythonFrames = traceback !== null || (this.#inPythonFrames && /^ +[^ |]/.test(line));
    return this.#inPythonFrames;
  }

  /** The panic or fatal error; empty if there was none. */
  get fatal(): string {
    return truncateMiddle(this.#fatal.join("\n"), FATAL_LENGTH_MAX);
  }

  /**
   * The text to search for signs of a machine fault, such as running out of memory. It is empty if a zkVM
   * guest panicked. A guest has the same memory limit everywhere, so even running out of memory isn't the
   * machine's fault.
   */
  get blaming(): string {
    return this.#fromGuest ? "" : this.fatal || this.#last.join("\n");
  }

  /**
   * Returns the texts to search for signs of a machine fault when a program responds to a job with `error`.
   * The program may be a wrapper around the real prover, in which case the prover's last output precedes the
   * wrapper's own traceback or panic.
   */
  blamingWith(error: string): readonly string[] {
    if (this.#fromGuest || GUEST_FAILED.test(error)) return [];
    const { is_panic = false, before = "", lines = 0 } = this.#report ?? {};
    const fromWrapper = lines <= REPORT_LINES_MAX && (!is_panic || error.startsWith("panic: "));
    return fromWrapper ? [before, this.blaming] : [this.blaming];
  }
}

export function blamingText(message: string): string {
  const reason = new FailureReason();
  for (const line of message.split("\n")) reason.add(line);
  return reason.blaming;
}

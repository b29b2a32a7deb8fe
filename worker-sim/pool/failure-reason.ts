/** Finds the reason of a failure in what a program has printed. Go, Rust and Node print it first, and a long trace after it. */
import { stripVTControlCharacters } from "node:util";
import { shortened } from "../../src/state-machine/shortened.ts";

/** How Go, Rust, C++ and Node begin the message with which they end a program. */
const FATAL =
  /^(?:panic: |fatal error: |runtime: out of memory|SIG[A-Z]+: |thread '.* panicked at |The application panicked|memory allocation of |terminate called )/i;
/** On x86 Linux, SP1 shows the lines of its guest only in its debug log, after these words. */
const SP1_LOG = /^.* CHILD sp1_\S+: /;
/** SP1 marks each line that its guest prints. RISC Zero marks only the guest's panic, which also follows a lack of its memory. */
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

export class FailureReason {
  #fatal: string[] = [];
  #fatal_goes_on = false;
  #of_guest = false;
  #in_trace = false;
  #last: string[] = [];

  /** Takes the next line, and says what it belongs to. */
  add(printed: string): "fatal" | "trace" | "other" {
    const line = stripVTControlCharacters(printed).replace(SP1_LOG, "").trimEnd();
    this.#in_trace = TRACE_BEGINS.test(line) || (this.#in_trace && TRACE_GOES_ON.test(line));
    this.#fatal_goes_on &&= !this.#in_trace && this.#fatal.length < FATAL_LINES;
    if (this.#in_trace) return "trace";
    // Later panics usually follow from the first one.
    const of_guest = !this.#of_guest && GUEST_FAILED.test(line);
    if (of_guest || (this.#fatal.length === 0 && FATAL.test(line))) {
      this.#of_guest = of_guest;
      this.#fatal = [];
      this.#fatal_goes_on = true;
    }
    if (line !== "" && this.#fatal_goes_on) this.#fatal.push(line);
    if (line !== "" && !NO_REASON.test(line)) this.#last = [...this.#last, line].slice(-LAST_LINES);
    return this.#fatal_goes_on ? "fatal" : "other";
  }

  /** The panic or fatal error; empty if there was none. */
  get fatal(): string {
    return shortened(this.#fatal.join("\n"), FATAL_LENGTH_MAX);
  }

  /** The text in which words can blame the machine. A guest's memory is the same on every machine. */
  get blaming(): string {
    return this.#of_guest ? "" : this.fatal || this.#last.join("\n");
  }
}

export function blamingText(message: string): string {
  const reason = new FailureReason();
  for (const line of message.split("\n")) reason.add(line);
  return reason.blaming;
}

/**
 * A resident program keeps running with its keys loaded, and proves one task after the other. For each task it gets a line on stdin,
 * and writes one to stdout when it is done.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { type ExpectedResult, evidenceOf, MOMENT_MS } from "../prover/whole-result.ts";
import { answerIn, type JobAnswer } from "./job-answer.ts";
import { createTail, type OnProgress, Transcript } from "./output.ts";
import {
  type CommandEnded,
  type Concluded,
  conclude,
  drain,
  type Launch,
  type Limits,
  launch,
  RESULT_BYTES_MAX,
  withinLimits,
} from "./run-command.ts";

export interface ResidentJob extends Limits {
  /** The directory of this job. The program has another one for itself. */
  readonly directory: string;
  readonly line: string;
  readonly onProgress: OnProgress;
  readonly expected: ExpectedResult;
}

/** What the pool has noticed about a program during a job. */
interface Conduct {
  /** It gave an answer that is not documented. */
  undocumented?: boolean;
  /** It answered, but closed its result only when it was asked to end. */
  left_open?: boolean;
  /** It has answered earlier jobs, and has ended with 0 instead of answering this one. */
  retired?: boolean;
}

export interface ResidentProgram {
  /** Whether the program still runs. If not, the next job needs a new one. */
  readonly runs: boolean;
  /** Proves one job at a time, and resolves as for a command that ran for this job alone. */
  prove(job: ResidentJob): Promise<CommandEnded & Conduct>;
  /** Resolves when no process is left. */
  end(): Promise<void>;
}

const STOPS = ["SIGTERM", "SIGINT", "SIGHUP", "SIGKILL"];

type Answered = JobAnswer & { readonly line: string };

/** @param done ends the line after a proof. Without it, this line is a JSON object. */
export function startResident(options: Launch, done: string | undefined): ResidentProgram {
  const program = launch(options, { stdin: true });
  const { stdin, stdout, stderr } = program;
  let runs = true;
  let tail = createTail(undefined);
  let transcript = new Transcript();
  /** The answers to the current job that have not been looked at. */
  let answers: Answered[] = [];
  let wake = () => {};
  let has_answered = false;
  /** An undocumented answer has completed a job. If it was a log line, the real answer can come during a later job. */
  let may_lag = false;
  let current: Promise<unknown> | undefined;
  let is_silent = false;
  void program.lingering.then(async (lingers) => {
    runs = false;
    // The last answer may still be in the pipe.
    if (lingers) await sleep(MOMENT_MS, undefined, { ref: false });
    is_silent = true;
    wake();
    await current;
    program.release();
  });
  // If the program ends before it has read the line, `ended` says so.
  stdin?.on("error", () => {});
  stderr.setEncoding("utf8").on("data", (chunk: string) => {
    tail.take(chunk);
    transcript.stderr.take(chunk);
  });
  let rest = "";
  stdout.setEncoding("utf8").on("data", (chunk: string) => {
    transcript.stdout.take(chunk);
    const lines = (rest + chunk.replaceAll("\0", "")).split("\n");
    rest = lines.pop() ?? "";
    for (const line of lines) {
      const found = done === undefined ? answerIn(line) : undefined;
      if (found !== undefined) answer({ ...found, line });
      if (done !== undefined && line.trimEnd().endsWith(done)) answer({ line: "" });
    }
    if (rest.length <= RESULT_BYTES_MAX) return;
    rest = "";
    tail.take(`\nstdout has a line of more than ${RESULT_BYTES_MAX} bytes\n`);
    void program.end();
  });

  function answer(found: Answered): void {
    if (current !== undefined) answers.push(found);
    wake();
  }

  async function nextAnswer(): Promise<Answered | undefined> {
    while (answers.length === 0 && !is_silent) {
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
    }
    return answers.shift();
  }

  async function end(): Promise<void> {
    runs = false;
    await program.end();
    await program.ended;
  }

  async function afterExit(expected: ExpectedResult | undefined, line: string): Promise<Concluded> {
    const outcome = await conclude(program, expected, () => line);
    await drain(program);
    return outcome;
  }

  /** Returns undefined if another answer comes before the evidence, because this one was then a log line. */
  async function judge(
    { line, undocumented }: Answered,
    expected: ExpectedResult,
    conduct: Conduct,
  ): Promise<Concluded | undefined> {
    const { processes, grace_ms } = program;
    const is_announced = !undocumented && !may_lag;
    const isMoot = () => answers.length > 0;
    const watch = { expected, stdout: () => line, processes, grace_ms, is_announced, isMoot };
    let evidence = await evidenceOf(watch);
    if (evidence.writer === "open" && is_announced) {
      // A program that has forgotten to close its result does so at its end, and writes what its buffers hold.
      conduct.left_open = true;
      stdin?.end();
      evidence = await evidenceOf({ ...watch, grace_ms: Math.max(grace_ms, MOMENT_MS) });
    }
    const { flaw, waited } = evidence;
    if (waited && isMoot()) return undefined;
    const first = program.group();
    if (first !== undefined && !processes().includes(first)) {
      // An end closes the result too. A program may crash once it is done, but a stop may have hit its writer.
      const outcome = await afterExit(expected, line);
      if (waited || outcome.code === 0 || STOPS.includes(outcome.signal ?? "")) return outcome;
    }
    may_lag ||= !is_announced;
    // Otherwise the real answer would be taken for that of the next job.
    if (conduct.left_open || (waited && flaw !== undefined)) await end();
    return { code: 0, signal: null, flaw };
  }

  async function outcomeOf(expected: ExpectedResult): Promise<Concluded & Conduct & Partial<CommandEnded>> {
    const conduct: Conduct = {};
    for (let found = await nextAnswer(); found !== undefined; found = await nextAnswer()) {
      has_answered = true;
      if (found.undocumented) conduct.undocumented = true;
      if (found.may_be_log) await end();
      const outcome = found.failure ?? (await judge(found, expected, conduct));
      if (outcome !== undefined) return { ...conduct, ...outcome, stdout: found.line };
    }
    const outcome = await afterExit(has_answered ? undefined : expected, "");
    return { ...outcome, retired: has_answered && outcome.code === 0 };
  }

  return {
    get runs() {
      return runs;
    },
    async prove({ directory, line, onProgress, expected, ...limits }) {
      tail = createTail(onProgress);
      transcript = new Transcript();
      await program.memory.reset();
      answers = [];
      options.spectator?.asked(line);
      stdin?.write(`${line}\n`);
      const work = outcomeOf(expected);
      current = work;
      const { result, watched } = await withinLimits(program, [options.directory, directory], limits, work);
      current = undefined;
      if (watched.stopped !== undefined) await end();
      return { stdout: "", stderr: tail.text(), ...result, ...watched, transcript };
    },
    end,
  };
}

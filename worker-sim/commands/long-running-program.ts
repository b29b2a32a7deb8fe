/**
 * A resident program keeps running with its keys loaded, and proves one task after the other. For each task it gets a line on stdin,
 * and writes one to stdout when it is done.
 */

import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { statOf } from "../../process/proc.ts";
import { ProverError } from "../failures/prover-error.ts";
import { type ExpectedResult, evidenceOf, MOMENT_MS } from "../results/result-completeness.ts";
import { type Answered, ResponseReader } from "./response-reader.ts";
import { createTail, type OnProgress, Transcript } from "../subprocess/output.ts";
import {
  type CommandEnded,
  type Concluded,
  conclude,
  drain,
  type Launch,
  type Limits,
  launch,
  withinLimits,
} from "../subprocess/run-command.ts";
import type { StrictResponses } from "./strict-response.ts";

export interface LongRunningJob extends Limits {
  /** The directory of this job. The program has another one for itself. */
  readonly directory: string;
  readonly line: string;
  readonly onProgress: OnProgress;
  readonly expected: ExpectedResult;
  /** The program is known to answer its jobs, so an exit without an answer is no success. */
  readonly must_answer: boolean;
  /** The program is known to report a success in a documented way, so an unknown line before an exit is only a log line. */
  readonly answers_as_documented: boolean;
}

/** What the pool has noticed about a program during a job. */
interface Conduct {
  /** It reported its success with a documented answer. */
  documented?: boolean;
  /** It gave an answer that is not documented. */
  undocumented?: boolean;
  /** It answered, but closed its result only when it was asked to end. */
  left_open?: boolean;
  /** It has answered earlier jobs, and has ended with 0 instead of answering this one. */
  retired?: boolean;
  /** It has never answered, and its exit with 0 was taken for the answer. */
  one_shot?: boolean;
}

export interface LongRunningProgram {
  /** Whether the program still runs. If not, the next job needs a new one. */
  readonly runs: boolean;
  /** Whether it has given an answer that cannot have been the log line of a program that exits after one job. */
  readonly answers_jobs: boolean;
  /** Proves one job at a time, and resolves as for a command that ran for this job alone. */
  prove(job: LongRunningJob): Promise<CommandEnded & Conduct>;
  /** Resolves when no process is left. */
  end(): Promise<void>;
}

const STOPS = ["SIGTERM", "SIGINT", "SIGHUP", "SIGKILL"];

function unanswered(stderr: string): ProverError {
  const reason =
    "The program exited with code 0 without responding to its job, so its result may be truncated.";
  return new ProverError("no-proof", `${reason} ${stderr}`.trim(), { output: stderr });
}

/** Resolves when Node has read what a program's pipes hold now. It polls them between any two turns of its event loop. */
async function pipesRead(): Promise<void> {
  await nextTurn();
  await nextTurn();
}

/** @param done ends the line after a proof. Without it, this line is a JSON object. */
export function startLongRunning(
  options: Launch,
  done: string | undefined,
  strict?: StrictResponses,
): LongRunningProgram {
  const program = launch(options, { stdin: true });
  const { stdin, stdout, stderr } = program;
  const reader = new ResponseReader(done, strict);
  let runs = true;
  let tail = createTail(undefined);
  let transcript = new Transcript();
  /** The answers to the current job that have not been looked at. */
  let answers: Answered[] = [];
  let wake = () => {};
  let has_answered = false;
  let answers_jobs = false;
  /** An undocumented answer has completed a job. If it was a log line, the real answer can come during a later job. */
  let may_lag = false;
  let current: Promise<unknown> | undefined;
  let is_silent = false;
  /** The processes of the program when the current job began. */
  let earlier: readonly number[] = [];
  void program.lingering.then(async (lingers) => {
    runs = false;
    if (lingers) {
      // The last answer may still be in the pipe, and may lack its line break.
      await sleep(MOMENT_MS, undefined, { ref: false });
      await pipesRead();
      reader.take("\n").forEach(answer);
    }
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
  stdout.setEncoding("utf8").on("data", (chunk: string) => {
    transcript.stdout.take(chunk);
    reader.take(chunk).forEach(answer);
  });

  function answer(found: Answered): void {
    if (current !== undefined) answers.push(found);
    if (found.oversized) void end();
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

  /** Whether a process of this job has outlived its parent. The program cannot wait for it, so the answer says nothing about it. */
  function hasNewOrphan(): boolean {
    const pids = program.processes();
    const started = pids.filter((pid) => pid !== program.group() && !earlier.includes(pid));
    return started.some((pid) => !pids.includes(statOf(pid)?.parent ?? 0));
  }

  function hasExited(): boolean {
    const first = program.group();
    return first !== undefined && !program.processes().includes(first);
  }

  async function judgeStrictly({ line }: Answered, { expected }: LongRunningJob): Promise<Concluded> {
    const { processes, grace_ms } = program;
    const watch = { expected, stdout: () => line, processes, grace_ms };
    const evidence = await evidenceOf({ ...watch, is_announced: !hasNewOrphan() });
    if (evidence.flaw === undefined && hasExited()) {
      // A stop may have closed a result that was still open at the answer.
      const outcome = await afterExit(expected, line);
      if (outcome.flaw || STOPS.includes(outcome.signal ?? "")) return outcome;
    }
    // The program itself always runs on, so only an orphan counts.
    const left_running = evidence.left_running === true && hasNewOrphan();
    return { code: 0, signal: null, evidence: { ...evidence, left_running }, flaw: evidence.flaw };
  }

  /** Returns undefined if another answer comes before the evidence, or if the line turns out to be a log line in another way. */
  async function judge(
    { line, undocumented }: Answered,
    { expected, must_answer, answers_as_documented }: LongRunningJob,
    conduct: Conduct,
  ): Promise<Concluded | undefined> {
    const { processes, grace_ms } = program;
    const is_announced = !undocumented && !may_lag;
    const isMoot = () => answers.length > 0;
    const watch = { expected, stdout: () => line, processes, grace_ms, is_announced, isMoot };
    let evidence = await evidenceOf({ ...watch, is_announced: is_announced && !hasNewOrphan() });
    if (evidence.writer === "open" && is_announced) {
      // A program that has forgotten to close its result does so at its end, and writes what its buffers hold.
      conduct.left_open = true;
      stdin?.end();
      evidence = await evidenceOf({ ...watch, grace_ms: Math.max(grace_ms, MOMENT_MS) });
    }
    const { flaw, waited } = evidence;
    if (waited && isMoot()) return undefined;
    if (hasExited()) {
      if (undocumented && answers_as_documented) return undefined;
      // The program went on writing after this line, and has then ended without its answer.
      if (must_answer && !is_announced && evidence.changed) return undefined;
      // An end closes the result too. A program may crash once it is done, but a stop may have hit its writer.
      const outcome = await afterExit(expected, line);
      if (waited || outcome.code === 0 || STOPS.includes(outcome.signal ?? "")) return outcome;
    }
    may_lag ||= !is_announced;
    // Otherwise the real answer would be taken for that of the next job.
    if (conduct.left_open || (waited && flaw !== undefined)) await end();
    return { code: 0, signal: null, flaw };
  }

  async function outcomeOf(job: LongRunningJob): Promise<Concluded & Conduct & Partial<CommandEnded>> {
    const had_answered = has_answered;
    const conduct: Conduct = {};
    for (let found = await nextAnswer(); found !== undefined; found = await nextAnswer()) {
      has_answered = true;
      answers_jobs ||= had_answered || !(found.undocumented || found.oversized || found.may_be_log);
      if (found.undocumented) conduct.undocumented = true;
      if (found.failure !== undefined) {
        await pipesRead();
        const private_words = tail.blamingWith(found.failure.stderr);
        if (found.may_be_log || found.oversized) await end();
        return { ...conduct, ...found.failure, private_words, stdout: found.line };
      }
      if (!found.undocumented) conduct.documented = true;
      const outcome = await (strict ? judgeStrictly(found, job) : judge(found, job, conduct));
      if (outcome !== undefined) return { ...conduct, ...outcome, stdout: found.line };
    }
    const is_one_shot = !strict && !has_answered && !job.must_answer;
    const outcome = await afterExit(is_one_shot ? job.expected : undefined, "");
    if (outcome.code !== 0) return outcome;
    if (is_one_shot) return { ...outcome, one_shot: true };
    return { ...outcome, flaw: unanswered(tail.text()), retired: had_answered };
  }

  return {
    get runs() {
      return runs;
    },
    get answers_jobs() {
      return answers_jobs;
    },
    async prove(job) {
      const { directory, line, onProgress } = job;
      tail = createTail(onProgress);
      transcript = new Transcript();
      await program.memory.reset();
      earlier = program.processes();
      answers = [];
      options.spectator?.asked(line);
      stdin?.write(`${line}\n`);
      const work = outcomeOf(job);
      current = work;
      const { result, watched } = await withinLimits(program, [options.directory, directory], job, work);
      current = undefined;
      if (watched.stopped !== undefined) await end();
      return { stdout: "", stderr: tail.text(), ...result, ...watched, transcript };
    },
    end,
  };
}

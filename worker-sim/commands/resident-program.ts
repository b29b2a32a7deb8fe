/**
 * A resident program keeps running with its keys loaded, and proves one task after the other. For each task it gets a line on stdin,
 * and writes one to stdout when it is done.
 */

import { answerIn, type JobAnswer } from "./job-answer.ts";
import { createTail, type OnProgress, Transcript } from "./output.ts";
import {
  type CommandEnded,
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
}

export interface ResidentProgram {
  /** Whether the program still runs. If not, the next job needs a new one. */
  readonly runs: boolean;
  /** Proves one job at a time, and resolves as for a command that ran for this job alone. */
  prove(job: ResidentJob): Promise<CommandEnded & Pick<JobAnswer, "undocumented">>;
  /** Resolves when no process is left. */
  end(): Promise<void>;
}

type Answered = JobAnswer & { readonly line: string };

/** @param done ends the line after a proof. Without it, this line is a JSON object. */
export function startResident(options: Launch, done: string | undefined): ResidentProgram {
  const program = launch(options, { stdin: true });
  const { stdin, stdout, stderr } = program;
  let runs = true;
  let tail = createTail(undefined);
  let transcript = new Transcript();
  let answer = (_: Answered): void => {};
  const ended = program.ended.then((outcome) => {
    runs = false;
    return outcome;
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

  async function end(): Promise<void> {
    await program.end();
    await ended;
  }

  return {
    get runs() {
      return runs;
    },
    async prove({ directory, line, onProgress, ...limits }) {
      tail = createTail(onProgress);
      transcript = new Transcript();
      await program.memory.reset();
      const answered = new Promise<Answered>((resolve) => {
        answer = resolve;
      });
      options.spectator?.asked(line);
      stdin?.write(`${line}\n`);
      const { result, watched } = await withinLimits(
        program,
        [options.directory, directory],
        limits,
        Promise.race([answered, ended]),
      );
      const seen = { ...watched, transcript, stdout: "" };
      if (!("line" in result) || watched.stopped !== undefined) {
        const outcome = await ended;
        await drain(program);
        return { ...outcome, ...seen, stderr: tail.text() };
      }
      const { failure, may_be_log, undocumented = false } = result;
      // The real answer would be taken for that of the next job.
      if (may_be_log) await end();
      if (failure !== undefined) return { ...seen, ...failure };
      return { ...seen, code: 0, signal: null, stdout: result.line, stderr: tail.text(), undocumented };
    },
    end,
  };
}

/**
 * A resident program keeps running with its keys loaded, and proves one task after the other. For each task it gets a line on stdin,
 * and writes one to stdout when it is done.
 */

import { z } from "zod";
import { objectsIn } from "./json-in-log.ts";
import {
  type CommandEnded,
  createTail,
  type Launch,
  type Limits,
  launch,
  type OnProgress,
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
  prove(job: ResidentJob): Promise<CommandEnded>;
  /** Resolves when no process is left. */
  end(): Promise<void>;
}

/** What a program answers instead of a proof. `exit` has the meaning of an exit code. */
const failure = z.object({ error: z.string(), exit: z.int().min(1).max(255).default(1) });

/** @param done ends the line after a proof. Without it, this line is a JSON object. */
export function startResident(options: Launch, done: string | undefined): ResidentProgram {
  const program = launch(options, { stdin: true });
  const { stdin, stdout, stderr } = program;
  let runs = true;
  let tail = createTail(undefined);
  let answer = (_: string): void => {};
  const ended = program.ended.then((outcome) => {
    runs = false;
    return outcome;
  });
  // If the program ends before it has read the line, `ended` says so.
  stdin?.on("error", () => {});
  stderr.setEncoding("utf8").on("data", (chunk: string) => tail.take(chunk));
  let rest = "";
  stdout.setEncoding("utf8").on("data", (chunk: string) => {
    const lines = (rest + chunk.replaceAll("\0", "")).split("\n");
    rest = lines.pop() ?? "";
    const last = lines.find((line) => (done === undefined ? isAnswer(line) : line.trimEnd().endsWith(done)));
    if (last !== undefined) answer(done === undefined ? last : "");
    if (rest.length <= RESULT_BYTES_MAX) return;
    rest = "";
    tail.take(`\nstdout has a line of more than ${RESULT_BYTES_MAX} bytes\n`);
    void program.end();
  });

  return {
    get runs() {
      return runs;
    },
    async prove({ directory, line, onProgress, ...limits }) {
      tail = createTail(onProgress);
      const answered = new Promise<string>((resolve) => {
        answer = resolve;
      });
      stdin?.write(`${line}\n`);
      const { result, stopped } = await withinLimits(
        program,
        [options.directory, directory],
        limits,
        Promise.race([answered, ended]),
      );
      if (typeof result !== "string" || stopped.stopped !== undefined) {
        return { ...(await ended), ...stopped, stdout: "", stderr: tail.text() };
      }
      const failed = failureIn(result);
      if (failed !== undefined) return { code: failed.exit, signal: null, stdout: "", stderr: failed.error };
      return { code: 0, signal: null, stdout: result, stderr: tail.text() };
    },
    async end() {
      await program.end();
      await ended;
    },
  };
}

/** Loggers that write JSON give each line a `level`. */
function isAnswer(line: string): boolean {
  if (!line.startsWith("{")) return false;
  const [object = {}] = objectsIn(line);
  return !("level" in object) || ["proof", "seal", "exit"].some((field) => field in object);
}

function failureIn(line: string): z.output<typeof failure> | undefined {
  try {
    return failure.safeParse(JSON.parse(line)).data;
  } catch {
    // A line that is not JSON is no proof either, which the reader of proofs reports.
    return undefined;
  }
}

/**
 * Runs a native prover that exits when it is done. Unlike a command, it has no guard process, because
 * starting one takes as long as a small proof.
 */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { constants, setPriority } from "node:os";
import { signalGroup } from "../../process/guard.ts";
import { ProverError } from "../failures/prover-error.ts";
import { createTail } from "./output.ts";

export interface NativeProgram {
  /** The program's name in error messages. */
  readonly title: string;
  readonly program: string;
  readonly env: NodeJS.ProcessEnv;
  /** Redacts sensitive data from the program's stderr. */
  readonly clean?: (stderr: string) => string;
}

const STDOUT_LENGTH_MAX = 65_536;

/**
 * The programs to kill when the pool exits. A second Ctrl-C stops the pool immediately, and detached programs
 * would otherwise keep running.
 */
const running = new Set<number>();
process.on("exit", () => {
  for (const pid of running) signalGroup(pid, "SIGKILL");
});

/**
 * Runs the program to completion, and returns its stdout, truncated if it is long. Rejects with a
 * `ProverError` or an `AbortError`.
 */
export async function execute(
  { title, program, env, clean = (stderr) => stderr }: NativeProgram,
  args: readonly string[],
  signal: AbortSignal,
): Promise<string> {
  signal.throwIfAborted();
  // Detach the program, so that Ctrl-C in the terminal doesn't kill it and the pool can finish its running
  // proofs.
  const child = spawn(program, args, { env, stdio: ["ignore", "pipe", "pipe"], detached: true });
  const { pid } = child;
  if (pid === undefined) {
    const [error] = await once(child, "error");
    throw new ProverError("not-started", `${title} could not be started: ${error.message}.`);
  }
  try {
    setPriority(pid, constants.priority.PRIORITY_BELOW_NORMAL);
  } catch {
    // This fails if the pool already runs at a lower priority, which the child inherits.
  }
  const tail = createTail(undefined);
  let stdout = "";
  child.stderr.setEncoding("utf8").on("data", tail.take);
  child.stdout.setEncoding("utf8").on("data", (text: string) => {
    if (stdout.length < STDOUT_LENGTH_MAX) stdout += text;
  });
  const kill = () => signalGroup(pid, "SIGKILL");
  signal.addEventListener("abort", kill);
  running.add(pid);
  await once(child, "close").finally(() => {
    signal.removeEventListener("abort", kill);
    running.delete(pid);
  });
  signal.throwIfAborted();
  const { exitCode, signalCode } = child;
  if (exitCode === 0) return stdout;
  throw new ProverError(
    exitCode === null ? `killed-${signalCode}` : `exit-${exitCode}`,
    `${title} failed. ${clean(tail.text())}`.trim(),
    { output: clean(tail.text()) },
  );
}

/** Runs an external program for the duration of a benchmark. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { killOnExit } from "../../test/support/children.ts";

const READY_MS = 20_000;

export interface Started {
  readonly pid: number;
  close(): Promise<void>;
}

export interface ProcessOptions {
  /** Defaults to the current user. */
  readonly uid?: number;
  readonly gid?: number;
  readonly cwd?: string;
}

/**
 * Starts a program and waits until it is ready. If it exits or times out first, rejects with the tail of its
 * output.
 *
 * @param stopSignal The signal used to stop the program.
 */
export async function startProgram(
  program: string,
  args: readonly string[],
  ready: () => Promise<boolean>,
  running: ProcessOptions = {},
  stopSignal: NodeJS.Signals = "SIGKILL",
): Promise<Started> {
  const child = killOnExit(
    spawn(program, args, { ...running, stdio: ["ignore", "pipe", "pipe"] }),
    stopSignal,
  );
  let written = "";
  const keep = (chunk: Buffer): void => {
    written = (written + chunk.toString()).slice(-4_000);
  };
  child.stdout.on("data", keep);
  child.stderr.on("data", keep);
  let failure: string | undefined;
  child.once("error", (error) => {
    failure = `${program} does not start: ${error.message}`;
  });
  child.once("exit", (code, signal) => {
    failure ??= `${program} ended with ${code ?? signal}:\n${written}`;
  });
  const close = async (): Promise<void> => {
    if (child.exitCode !== null || child.signalCode !== null || failure !== undefined) return;
    const gone = once(child, "exit");
    child.kill(stopSignal);
    await gone;
  };
  const deadline = performance.now() + READY_MS;
  for (;;) {
    if (failure !== undefined) throw new Error(failure);
    if (await ready().catch(() => false)) return { pid: child.pid ?? 0, close };
    if (performance.now() > deadline) {
      await close();
      throw new Error(`${program} is not ready after ${READY_MS} ms:\n${written}`);
    }
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
}

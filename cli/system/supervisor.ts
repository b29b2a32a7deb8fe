/**
 * Supervises a child process. Restarts it when it exits unexpectedly, and gives up if that happens too often.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { type Guarded, type Program, startGuarded } from "../../process/guarded.ts";
import { Problem } from "../../process/problem.ts";

/** The supervisor gives up after this many restarts within the window. */
const RESTARTS_MAX = 5;
const RESTART_WINDOW_MS = 60_000;
const RESTART_DELAY_MS = 500;

export interface Supervisor {
  /** Rejects with a {@link Problem} if the program exits too often. Never resolves. */
  readonly failed: Promise<never>;
  /** Aborted by `end` and `kill`. */
  readonly ending: AbortSignal;
  /** Stops the program's process tree and starts it again. */
  restart(reason: string): void;
  /** Permanently stops the program's process tree, and waits for it to exit. */
  end(): Promise<void>;
  /** Kills the program's process tree without waiting or restarting it. */
  kill(): void;
}

export interface SupervisorOptions {
  /** Name for messages, like `The worker pool`. */
  readonly title: string;
  readonly program: Program;
  /** Connects the output of each new process. */
  readonly attach: (process: Guarded) => void;
  /** Prints a line to the terminal. */
  readonly say: (line: string) => void;
}

export function supervise({ title, program, attach, say }: SupervisorOptions): Supervisor {
  const over = new AbortController();
  /** The reason for a restart by {@link Supervisor.restart}. */
  let restartReason: string | undefined;
  const launch = () => {
    const started = startGuarded(program);
    attach(started);
    return started;
  };
  let current = launch();

  const watch = async (): Promise<never> => {
    const exitTimes: number[] = [];
    for (;;) {
      const { reason, signal, code } = await current.ended;
      const cause = restartReason ?? `exited unexpectedly (${reason ?? signal ?? `exit code ${code}`})`;
      restartReason = undefined;
      const now = performance.now();
      exitTimes.push(now);
      while ((exitTimes[0] ?? now) < now - RESTART_WINDOW_MS) exitTimes.shift();
      if (!over.signal.aborted && exitTimes.length > RESTARTS_MAX) {
        throw new Problem(
          `${title} stopped ${exitTimes.length} times within a minute, so it won't be restarted again. The last time, it ${cause}. Check its log for the cause.`,
        );
      }
      if (!over.signal.aborted) {
        say(`${title} ${cause} and is being restarted`);
        await sleep(RESTART_DELAY_MS);
      }
      // Check again, because shutdown may have begun during the delay.
      if (over.signal.aborted) return new Promise<never>(() => {});
      current = launch();
    }
  };
  const failed = watch();
  // Prevents an unhandled rejection while the launcher stops.
  failed.catch(() => {});
  return {
    failed,
    ending: over.signal,
    restart(reason) {
      restartReason = reason;
      void current.end();
    },
    async end() {
      over.abort();
      await current.end();
    },
    kill() {
      over.abort();
      current.kill();
    },
  };
}

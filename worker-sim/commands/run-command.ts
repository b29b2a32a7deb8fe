/** Runs the programs of the pool's operator without a shell, watches them, and stops them with everything that they have started. */
import { randomUUID } from "node:crypto";
import { lstat, readdir } from "node:fs/promises";
import { join } from "node:path";
import type { Readable } from "node:stream";
import { finished } from "node:stream/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { type Ended, type Guarded, type SpareGuard, startGuarded } from "../../process/guarded.ts";
import { killOrphansOf, MARK, markOf } from "./orphans.ts";

/** The limit applies to a proof with its public signals, or to the output of a program. */
export const RESULT_BYTES_MAX = 4_000_000;
const MESSAGE_BYTES_MAX = 2_000;
const LINE_LENGTH_MAX = 200;
const DISK_EVERY_MS = 500;
const LIMIT_EVERY_MS = 5_000;
/** More files than this count as a full disk: to look at them all takes too long. */
const FILES_MAX = 100_000;
/** What a command has written is read to its end, unless a process that cannot be found holds the pipe open. */
const PIPE_MS = 2_000;

export interface Launch {
  readonly run: readonly [program: string, ...args: string[]];
  /** The working directory is also the one for temporary files. */
  readonly directory: string;
  readonly env: NodeJS.ProcessEnv;
  readonly grace_ms: number;
  readonly spare?: SpareGuard | undefined;
}

/** A program is stopped when it reaches one of these limits. */
export interface Limits {
  /** The limit applies to all directories of the program together. */
  readonly disk_bytes_max: number;
  /** The function is called repeatedly, because the limit can change. */
  readonly runtimeLimit?: () => number | undefined;
  /** Stops the program. */
  readonly signal: AbortSignal;
}

export type OnProgress = ((share: number) => void) | undefined;

export interface CommandRun extends Launch, Limits {
  readonly onProgress?: OnProgress;
}

export interface CommandEnded extends Ended {
  /** Why the command was stopped. */
  readonly stopped?: "timed-out" | "disk-limit" | "aborted";
  /** The output has at least its first and its last {@link RESULT_BYTES_MAX} bytes. */
  readonly stdout: string;
  /** The end of what was written to stderr. */
  readonly stderr: string;
}

/** Resolves when no process of the command is left. */
export async function runCommand(options: CommandRun): Promise<CommandEnded> {
  const program = launch(options, { stdin: false });
  const { stdout, stderr } = program;
  const output = collect(stdout);
  const tail = createTail(options.onProgress);
  stderr.setEncoding("utf8").on("data", tail.take);
  const { result, stopped } = await withinLimits(program, [options.directory], options, program.ended);
  await Promise.race([
    Promise.allSettled([finished(stdout), finished(stderr)]),
    sleep(PIPE_MS, undefined, { ref: false }),
  ]);
  stdout.destroy();
  stderr.destroy();
  return { ...result, ...stopped, stdout: output(), stderr: tail.text() };
}

/** `ended` resolves when no process of the program is left. */
export function launch(
  { run: [command, ...args], directory, env, grace_ms, spare }: Launch,
  { stdin }: { readonly stdin: boolean },
): Guarded {
  const mark = markOf(randomUUID());
  const guarded = startGuarded(
    {
      command,
      args,
      cwd: directory,
      env: { ...env, TMPDIR: directory, [MARK]: mark },
      grace_ms,
      stdin,
    },
    spare,
  );
  const ended = guarded.ended.then(async (outcome) => {
    // A process that left the group, for example with setsid, still has the mark.
    await killOrphansOf(mark);
    return outcome;
  });
  return { ...guarded, ended };
}

/** Waits for `work`, and ends the program when it reaches a limit. */
export async function withinLimits<Result>(
  program: Guarded,
  directories: readonly string[],
  { disk_bytes_max, runtimeLimit, signal }: Limits,
  work: Promise<Result>,
): Promise<{ readonly result: Result; readonly stopped: Pick<CommandEnded, "stopped"> }> {
  let stopped: Pick<CommandEnded, "stopped"> = {};
  const stop = (why: NonNullable<CommandEnded["stopped"]>) => {
    stopped = { stopped: why, ...stopped };
    void program.end();
  };
  const over = new AbortController();
  const abort = () => stop("aborted");
  if (signal.aborted) abort();
  signal.addEventListener("abort", abort, { once: true });
  const began = performance.now();
  let timer: NodeJS.Timeout | undefined;
  function watchTime(): void {
    const left_ms = began + (runtimeLimit?.() ?? Infinity) - performance.now();
    if (left_ms <= 0) stop("timed-out");
    else timer = setTimeout(watchTime, Math.min(left_ms, LIMIT_EVERY_MS));
  }
  watchTime();
  const watching = watchDisk(directories, disk_bytes_max, over.signal, () => stop("disk-limit"));
  const result = await work;
  over.abort();
  clearTimeout(timer);
  signal.removeEventListener("abort", abort);
  await watching;
  return { result, stopped };
}

/** Leaves out the middle of a long log. */
function collect(stream: Readable): () => string {
  let [first, older, newer] = ["", "", ""];
  stream.setEncoding("utf8").on("data", (chunk: string) => {
    if (first.length < RESULT_BYTES_MAX) first += chunk;
    else if (newer.length < RESULT_BYTES_MAX) newer += chunk;
    else [older, newer] = [older === "" ? newer : `\n…\n${newer}`, chunk];
  });
  return () => first + older + newer;
}

interface Tail {
  take(chunk: string): void;
  text(): string;
}

/** Keeps the end of a text. Lines like `progress 0.4` are for the coordinator, and are left out. */
export function createTail(onProgress: OnProgress): Tail {
  let text = "";
  let line = "";
  return {
    take(chunk) {
      for (const part of chunk.split(/(?<=\n)/)) {
        line = (line + part).slice(0, LINE_LENGTH_MAX);
        text = (text + part).slice(-2 * MESSAGE_BYTES_MAX);
        if (!part.endsWith("\n")) continue;
        const share = Number(/^progress (\d(?:\.\d+)?)\s*$/.exec(line)?.[1] ?? Number.NaN);
        if (share >= 0 && share <= 1) {
          onProgress?.(share);
          text = text.slice(0, -line.length);
        }
        line = "";
      }
    },
    text() {
      const end = Buffer.from(text.trim()).subarray(-MESSAGE_BYTES_MAX);
      // The cut can be inside a character.
      return end.toString().replace(/^\uFFFD+/, "");
    },
  };
}

async function watchDisk(
  directories: readonly string[],
  bytes_max: number,
  signal: AbortSignal,
  onFull: () => void,
): Promise<void> {
  while (!signal.aborted) {
    if (!(await fits(directories, bytes_max))) return onFull();
    await sleep(DISK_EVERY_MS, undefined, { signal }).catch(() => {});
  }
}

/** Whether the files in the directories take at most `bytes_max` together. */
async function fits(directories: readonly string[], bytes_max: number): Promise<boolean> {
  let bytes = 0;
  let files = 0;
  /** A task's file has a second name with its extension, and counts once. */
  const linked = new Set<bigint>();
  const open = [...directories];
  for (let next = open.pop(); next !== undefined; next = open.pop()) {
    // The command can remove anything while this looks at it.
    for (const entry of await readdir(next, { withFileTypes: true }).catch(() => [])) {
      const path = join(next, entry.name);
      if (entry.isDirectory()) open.push(path);
      else {
        const stats = await lstat(path, { bigint: true }).catch(() => undefined);
        if (stats !== undefined && !linked.has(stats.ino)) bytes += Number(stats.size);
        if (stats !== undefined && stats.nlink > 1n) linked.add(stats.ino);
      }
      if (bytes > bytes_max || ++files > FILES_MAX) return false;
    }
  }
  return true;
}

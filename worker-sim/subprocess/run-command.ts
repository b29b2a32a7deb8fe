/** Runs the programs of the pool's operator without a shell, watches them, and stops them with everything that they have started. */
import { randomUUID } from "node:crypto";
import { lstat, readdir } from "node:fs/promises";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { Readable } from "node:stream";
import { finished } from "node:stream/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { type Ended, type Guarded, type SpareGuard, startGuarded } from "../../process/guarded.ts";
import { processIds } from "../../process/proc.ts";
import type { ProverError } from "../failures/prover-error.ts";
import {
  changeSince,
  type Evidence,
  type ExpectedResult,
  evidenceOf,
} from "../results/result-completeness.ts";
import { MemoryMeter } from "./memory-meter.ts";
import { killOrphansOf, MARK, markOf } from "../machine/orphans.ts";
import { createTail, type OnProgress, Transcript } from "./output.ts";
import { followProcesses } from "./program-processes.ts";

/** The limit applies to a proof with its public signals, or to the output of a program. */
export const RESULT_BYTES_MAX = 4_000_000;
const DISK_EVERY_MS = 500;
const LIMIT_EVERY_MS = 5_000;
/** A timer that fires this late shows that the pool itself was frozen, for example by swapping. */
const FROZEN_MS = 1_000;
/** More files than this count as a full disk: to look at them all takes too long. */
const FILES_MAX = 100_000;
/** What a command has written is read to its end, unless a process that cannot be found holds the pipe open. */
const PIPE_MS = 2_000;

/**
 * Node cannot set the limits of a child, so a shell does that and then becomes the program. Linux ignores the limit if it pipes dumps to a
 * collector, but the filter then leaves the memory out. See core(5).
 */
const WITHOUT_CORE_DUMP = [
  "/bin/sh",
  "-c",
  'ulimit -c 0; { echo 0 >/proc/self/coredump_filter; } 2>/dev/null; exec "$@"',
  "sh",
] as const;

export interface Launch {
  readonly run: readonly [program: string, ...args: string[]];
  /** The working directory is also the one for temporary files. */
  readonly directory: string;
  readonly env: NodeJS.ProcessEnv;
  readonly grace_ms: number;
  /** Set it for a program that aborts on a bad input, because a dump would keep that input's secrets. */
  readonly without_core_dump?: boolean;
  readonly spare?: SpareGuard | undefined;
  readonly spectator?: Spectator | undefined;
}

/** Shows what happens to a person who tries a command. */
export interface Spectator {
  started(run: readonly string[]): void;
  asked(job: string): void;
  printed(line: string): void;
}

export interface Launched extends Guarded {
  readonly memory: MemoryMeter;
  readonly grace_ms: number;
  readonly processes: () => readonly number[];
}

/** A program is stopped when it reaches one of these limits. */
export interface Limits {
  /** The limit applies to all directories of the program together. */
  readonly disk_bytes_max: number;
  /** The function is called repeatedly, because the limit can change. */
  readonly runtimeLimit?: () => number | undefined;
  /** Whether to measure the program's peak memory, as by default. The samples are much of the pool's work for a short program. */
  readonly measures_memory?: boolean;
  /** Stops the program. */
  readonly signal: AbortSignal;
}

export interface CommandRun extends Launch, Limits {
  readonly onProgress?: OnProgress;
  /** Absent if the command makes no result. */
  readonly expected?: ExpectedResult;
}

export interface Concluded extends Ended {
  /** Why the result must not be taken, although the program has reported no failure. */
  readonly flaw?: ProverError | undefined;
  /** What the pool saw of the result when the program reported success. */
  readonly evidence?: Evidence;
}

export interface CommandEnded extends Concluded {
  /** Why the command was stopped. */
  readonly stopped?: "timed-out" | "disk-limit" | "aborted";
  /** The output has at least its first and its last {@link RESULT_BYTES_MAX} bytes. */
  readonly stdout: string;
  /** The part of stderr that says why it failed. */
  readonly stderr: string;
  /** If `stderr` is a resident program's answer: the parts of its real stderr that can blame the machine. Clients must not see them. */
  readonly private_words?: readonly string[];
  /** The key that a resident program has named in its failure. */
  readonly program_vkey?: string;
  readonly transcript: Transcript;
  readonly peak_memory_bytes: number | undefined;
}

/** Resolves when no process of the command is left. */
export async function runCommand(options: CommandRun): Promise<CommandEnded> {
  const program = launch(options, { stdin: false });
  const { stdout, stderr } = program;
  const output = collect(stdout);
  const tail = createTail(options.onProgress);
  const transcript = new Transcript();
  stderr.setEncoding("utf8").on("data", tail.take);
  stdout.on("data", (chunk: string) => transcript.stdout.take(chunk));
  stderr.on("data", (chunk: string) => transcript.stderr.take(chunk));
  const concluded = conclude(program, options.expected, output);
  const { result, watched } = await withinLimits(program, [options.directory], options, concluded);
  await drain(program);
  return { ...result, ...watched, stdout: output(), stderr: tail.text(), transcript };
}

/** Waits for the program's exit. The processes that it leaves may finish its result before they are ended. */
export async function conclude(
  program: Launched,
  expected: ExpectedResult | undefined,
  stdout: () => string,
): Promise<Concluded> {
  const { processes, grace_ms } = program;
  if (!(await program.lingering)) return program.ended;
  // One look misses a process whose parent starts it and ends meanwhile.
  const has_left_any = processes().length > 0 || processes().length > 0;
  const evidence =
    expected && (has_left_any || expected.strict)
      ? await evidenceOf({ expected, stdout, processes, grace_ms, is_announced: false })
      : undefined;
  program.release();
  const ended = await program.ended;
  if (expected === undefined || evidence === undefined) return ended;
  // A printed result may still have been in the pipe, so the caller finds out whether there is none.
  return {
    ...ended,
    evidence,
    flaw: evidence.writer ? evidence.flaw : await changeSince(evidence, expected),
  };
}

/** Reads the rest of the output of a program that has ended. */
export async function drain({ stdout, stderr }: Guarded): Promise<void> {
  await Promise.race([
    Promise.allSettled([finished(stdout), finished(stderr)]),
    sleep(PIPE_MS, undefined, { ref: false }),
  ]);
  stdout.destroy();
  stderr.destroy();
}

/** `ended` resolves when no process of the program is left. */
export function launch(
  { run, directory, env, grace_ms, without_core_dump, spare, spectator }: Launch,
  { stdin }: { readonly stdin: boolean },
): Launched {
  const [command, ...args] = without_core_dump ? ([...WITHOUT_CORE_DUMP, ...run] as const) : run;
  const older = processIds();
  const mark = markOf(randomUUID());
  const guarded = startGuarded(
    {
      command,
      args,
      cwd: directory,
      env: { ...env, [MARK]: mark },
      temporary: directory,
      grace_ms,
      stdin,
      lingers: true,
    },
    spare,
  );
  if (spectator !== undefined) {
    spectator.started(run);
    for (const input of [guarded.stdout, guarded.stderr])
      createInterface({ input }).on("line", spectator.printed);
  }
  const processes = followProcesses(guarded, mark, older);
  const memory = new MemoryMeter(processes);
  const ended = guarded.ended.then(async (outcome) => {
    memory.close();
    // A process that left the group, for example with setsid, still has the mark.
    await killOrphansOf(mark);
    return outcome;
  });
  return { ...guarded, ended, memory, processes, grace_ms };
}

/** Waits for `work`, and ends the program when it reaches a limit. */
export async function withinLimits<Result>(
  program: Launched,
  directories: readonly string[],
  { disk_bytes_max, runtimeLimit, signal, measures_memory = true }: Limits,
  work: Promise<Result>,
): Promise<{
  readonly result: Result;
  readonly watched: Pick<CommandEnded, "stopped" | "peak_memory_bytes">;
}> {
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
  function watchTime(due_at: number): void {
    const now = performance.now();
    const left_ms = began + (runtimeLimit?.() ?? Infinity) - now;
    // The program may have finished while the pool was frozen, so the pool first gets time to see its result.
    const wait_ms = now - due_at > FROZEN_MS ? LIMIT_EVERY_MS : Math.min(left_ms, LIMIT_EVERY_MS);
    if (wait_ms <= 0) stop("timed-out");
    else timer = setTimeout(watchTime, wait_ms, now + wait_ms);
  }
  watchTime(began);
  const watching = watchDisk(directories, disk_bytes_max, over.signal, () => stop("disk-limit"));
  const peak = measures_memory ? program.memory.peakUntil(over.signal) : undefined;
  const result = await work;
  over.abort();
  clearTimeout(timer);
  signal.removeEventListener("abort", abort);
  await watching;
  return { result, watched: { ...stopped, peak_memory_bytes: await peak } };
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

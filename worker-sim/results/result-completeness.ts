/**
 * The evidence that a result is whole: no process of its prover has had it open for writing for a moment, and it has not changed
 * since. Only Linux shows open files, so other systems have the second half alone.
 */
import type { BigIntStats } from "node:fs";
import { constants, lstat, readdir, readFile, stat } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { ProverError } from "../failures/prover-error.ts";
import { namesIn } from "./tar.ts";

/** A moment is longer than the pause of a script between two files. */
export const MOMENT_MS = 500;
const POLL_MS = 50;

export interface ExpectedResult {
  /** The files or folders that the result can consist of. */
  readonly paths: readonly string[];
  /** The result must be whole at the first look, so a writer gets no time to finish it. */
  readonly strict?: boolean | undefined;
  /** Throws a `ProverError` if there is no result yet. */
  read(stdout: string): Promise<unknown>;
}

export interface Watch {
  readonly expected: ExpectedResult;
  readonly stdout: () => string;
  /** The processes of the prover that run now. */
  readonly processes: () => readonly number[];
  /** How long they may go on writing. */
  readonly grace_ms: number;
  /** The prover has said that it is done, so nothing is awaited unless it is seen to write. */
  readonly is_announced: boolean;
  /** Ends the wait. What is then returned means nothing. */
  readonly isMoot?: () => boolean;
}

export interface Evidence {
  /** Why the result must not be taken. */
  readonly flaw?: ProverError | undefined;
  /** The time is over, and the result is still being written. `open`: it has not changed during the whole wait. */
  readonly writer?: "open" | "changing";
  /** A process for which the prover has not waited still runs. */
  readonly left_running?: boolean;
  /** Whether the first look was not enough. */
  readonly waited: boolean;
  /** Whether the result has changed since the first look. */
  readonly changed: boolean;
  /** Pass it to {@link changeSince}. */
  readonly state: string;
}

interface Files {
  readonly ids: ReadonlySet<string>;
  readonly state: string;
}

const idOf = ({ dev, ino }: BigIntStats): string => `${dev}:${ino}`;

/** The prover can remove anything while this looks at it. */
async function filesAt(paths: readonly string[]): Promise<Files> {
  const ids = new Set<string>();
  let state = "";
  for (const top of paths) {
    for (const name of ["", ...(await namesIn(top).catch(() => []))]) {
      const found = await lstat(join(top, name), { bigint: true }).catch(() => undefined);
      if (found === undefined) continue;
      ids.add(idOf(found));
      state += `${idOf(found)} ${found.size} ${found.mtimeNs}\n`;
    }
  }
  return { ids, state };
}

/** A line of proc_pid_maps(5) for a shared mapping that can be written, with its device, inode and path. */
const WRITABLE_MAPPING = /^\S+ .w.s \S+ (\w+):(\w+) (\d+) +(.*)/gm;

/** Returns the number that `stat` has for a device, as makedev(3) does. */
function deviceNumber(major: bigint, minor: bigint): bigint {
  return (major << 8n) | (minor & 0xffn) | ((minor >> 8n) << 20n);
}

/** Files are compared by inode, because links and sandboxes give them other paths. See proc_pid_fdinfo(5). */
async function writesTo(pid: number, { ids }: Files): Promise<boolean> {
  const read = (name: string) => readFile(`/proc/${pid}/${name}`, "utf8").catch(() => "");
  async function isResult(path: string): Promise<boolean> {
    const found = await stat(path, { bigint: true }).catch(() => undefined);
    return found !== undefined && ids.has(idOf(found));
  }
  for (const fd of await readdir(`/proc/${pid}/fd`).catch(() => [])) {
    if (!(await isResult(`/proc/${pid}/fd/${fd}`))) continue;
    const [, flags = "0"] = /^flags:\s*(\d+)/m.exec(await read(`fdinfo/${fd}`)) ?? [];
    if (Number.parseInt(flags, 8) & (constants.O_WRONLY | constants.O_RDWR)) return true;
  }
  const mapped = new Set<string>();
  for (const [, major, minor, inode, path = ""] of (await read("maps")).matchAll(WRITABLE_MAPPING)) {
    if (ids.has(`${deviceNumber(BigInt(`0x${major}`), BigInt(`0x${minor}`))}:${inode}`)) return true;
    mapped.add(path).add(`/proc/${pid}/root${path}`);
  }
  // On btrfs and overlayfs, a mapping can name another device than `stat` does.
  return (await Promise.all(Array.from(mapped, isResult))).includes(true);
}

/** A process of another user hides its open files, and so does one that protects its secrets, as ssh-agent does. */
function hidesFiles(pid: number): Promise<boolean> {
  return readdir(`/proc/${pid}/fd`).then(
    () => false,
    ({ code }: NodeJS.ErrnoException) => code === "EACCES",
  );
}

function unfinished(): ProverError {
  return new ProverError(
    "no-proof",
    'The prover appeared to finish, but one of its processes was still writing the result, or had it open. Close the result, and wait for that process. For a command, "grace_s" sets how long the pool waits.',
  );
}

function openAtSuccess(): ProverError {
  return new ProverError(
    "no-proof",
    "The result was still open for writing when the prover reported success, so it may be incomplete. Close the result first, and wait for each process that writes it.",
  );
}

function changedAfterSuccess(): ProverError {
  return new ProverError(
    "no-proof",
    "The result changed after the prover had reported success, so it may be incomplete. Report success only after the last write, and don't let a check modify the result.",
  );
}

/** Waits until the result is whole, or until it is clear that it will not be. */
export async function evidenceOf(watch: Watch): Promise<Evidence> {
  const { expected, stdout, processes, grace_ms, is_announced, isMoot } = watch;
  const { paths } = expected;
  const began = performance.now();
  const first = await filesAt(paths);
  let before = first;
  let quiet_since = is_announced ? -Infinity : began;
  for (let waited = !is_announced; ; waited = true) {
    const now = performance.now();
    const is_late = now - began >= grace_ms;
    const flaw = await expected.read(stdout()).then(
      () => undefined,
      (error: unknown) => (error instanceof ProverError ? error : unfinished()),
    );
    const pids = processes();
    const open = await Promise.all(pids.map((pid) => writesTo(pid, before)));
    // Such a process may be a writer that pauses, so it gets the whole grace period to end.
    const is_hidden = !is_announced && !is_late && (await Promise.all(pids.map(hidesFiles))).includes(true);
    const after = await filesAt(paths);
    const { state } = after;
    const seen = { waited, changed: state !== first.state, state };
    if (open.includes(true) || state !== before.state) {
      if (expected.strict) {
        return open.includes(true)
          ? { ...seen, flaw: openAtSuccess(), writer: "open" }
          : { ...seen, flaw: changedAfterSuccess(), writer: "changing" };
      }
      if (is_late) return { ...seen, flaw: unfinished(), writer: seen.changed ? "changing" : "open" };
      quiet_since = performance.now();
    } else if (pids.length === 0 && processes().length === 0) {
      return { ...seen, flaw };
    } else if (
      !is_hidden &&
      now - quiet_since >= MOMENT_MS &&
      (flaw === undefined || is_announced || is_late)
    ) {
      return { ...seen, flaw, left_running: !is_announced };
    }
    if (isMoot?.()) return { ...seen, flaw: unfinished(), waited: true };
    before = after;
    await sleep(POLL_MS);
  }
}

/** A process can still write when it is told to end. */
export async function changeSince(
  { state }: Evidence,
  { paths, strict }: ExpectedResult,
): Promise<ProverError | undefined> {
  if ((await filesAt(paths)).state === state) return undefined;
  return strict ? changedAfterSuccess() : unfinished();
}

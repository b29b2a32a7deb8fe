/**
 * The evidence that a result is whole: no process of its prover has had it open for writing for a moment, and it has not changed
 * since. Only Linux shows open files, so other systems have the second half alone.
 */
import type { BigIntStats } from "node:fs";
import { constants, lstat, readdir, readFile, stat } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { ProverError } from "./prover-error.ts";
import { namesIn } from "./tar.ts";

/** A moment is longer than the pause of a script between two files. */
export const MOMENT_MS = 500;
const POLL_MS = 50;

export interface ExpectedResult {
  /** The files or folders that the result can consist of. */
  readonly paths: readonly string[];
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
  /** Whether the first look was not enough. */
  readonly waited: boolean;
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

/** Files are compared by inode, because a sandbox can know them under other paths. See proc_pid_fdinfo(5) and proc_pid_maps(5). */
async function writesTo(pid: number, { ids }: Files, paths: readonly string[]): Promise<boolean> {
  const read = (name: string) => readFile(`/proc/${pid}/${name}`, "utf8").catch(() => "");
  for (const fd of await readdir(`/proc/${pid}/fd`).catch(() => [])) {
    const found = await stat(`/proc/${pid}/fd/${fd}`, { bigint: true }).catch(() => undefined);
    if (found === undefined || !ids.has(idOf(found))) continue;
    const [, flags = "0"] = /^flags:\s*(\d+)/m.exec(await read(`fdinfo/${fd}`)) ?? [];
    if (Number.parseInt(flags, 8) & (constants.O_WRONLY | constants.O_RDWR)) return true;
  }
  const mapped = (await read("maps")).match(/^\S+ .w.s .*/gm) ?? [];
  return mapped.some((line) => paths.some((path) => line.endsWith(path) || line.includes(`${path}/`)));
}

function unfinished(): ProverError {
  return new ProverError(
    "no-proof",
    'The prover seemed done, but one of its processes was still writing the result, or had it open. Close the result, and wait for that process. For a command, "grace_s" says how long the pool waits.',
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
    const open = await Promise.all(pids.map((pid) => writesTo(pid, before, paths)));
    const after = await filesAt(paths);
    const { state } = after;
    if (open.includes(true) || state !== before.state) {
      const writer = state === first.state ? "open" : "changing";
      if (is_late) return { flaw: unfinished(), writer, waited, state };
      quiet_since = performance.now();
    } else if (pids.length === 0 && processes().length === 0) {
      return { flaw, waited, state };
    } else if (now - quiet_since >= MOMENT_MS && (flaw === undefined || is_announced || is_late)) {
      return { flaw, waited, state };
    }
    if (isMoot?.()) return { flaw: unfinished(), waited: true, state };
    before = after;
    await sleep(POLL_MS);
  }
}

/** A process can still write when it is told to end. */
export async function changeSince(
  { state }: Evidence,
  { paths }: ExpectedResult,
): Promise<ProverError | undefined> {
  return (await filesAt(paths)).state === state ? undefined : unfinished();
}

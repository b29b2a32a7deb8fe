/** Reads process information from /proc. Outside Linux, these lookups return empty results. */
import { createHash } from "node:crypto";
import { readdirSync, readFileSync, readlinkSync, writeFileSync } from "node:fs";
import { hostname } from "node:os";

/**
 * Runs an access to /proc. Returns undefined outside Linux, or if the process has exited or belongs to another
 * user.
 */
function onLinux<Value>(read: () => Value): Value | undefined {
  if (process.platform !== "linux") return undefined;
  try {
    return read();
  } catch {
    return undefined;
  }
}

export function processIds(): readonly number[] {
  return (onLinux(() => readdirSync("/proc")) ?? []).filter((name) => /^\d+$/.test(name)).map(Number);
}

/** The threads of this process, apart from the main thread. {@link statOf} accepts their ids. */
export function otherThreadIds(): readonly number[] {
  // Read the main thread's ID from /proc. It differs from `process.pid` if /proc belongs to another PID
  // namespace.
  const main = onLinux(() => readlinkSync("/proc/self"));
  return (onLinux(() => readdirSync("/proc/self/task")) ?? []).filter((id) => id !== main).map(Number);
}

/** Returns a process's command-line arguments or environment variables. */
export function readProcList(pid: number, file: "cmdline" | "environ"): readonly string[] {
  return onLinux(() => readFileSync(`/proc/${pid}/${file}`, "utf8"))?.split("\0") ?? [];
}

/** Returns the text of proc_pid_status(5), which the kernel produces without blocking. */
export function statusOf(pid: number): string {
  return onLinux(() => readFileSync(`/proc/${pid}/status`, "utf8")) ?? "";
}

/** Makes the kernel forget a process's peak memory. See proc_pid_clear_refs(5). */
export function resetPeakMemory(pid: number): void {
  onLinux(() => writeFileSync(`/proc/${pid}/clear_refs`, "5"));
}

export interface ProcessStat {
  /** The first 15 bytes of the program's name. */
  readonly name: string;
  /** The process has exited, but its parent hasn't reaped it. In some containers, that never happens. */
  readonly zombie: boolean;
  /** The process is running, or is waiting for a CPU or for disk I/O. */
  readonly busy: boolean;
  /** The process was suspended by a signal. */
  readonly suspended: boolean;
  readonly parent: number;
  readonly group: number;
  /** The start time, in clock ticks since boot. */
  readonly started: string;
}

/** Parses /proc/PID/stat. See proc_pid_stat(5). */
export function statOf(pid: number): ProcessStat | undefined {
  const stat = onLinux(() => readFileSync(`/proc/${pid}/stat`, "utf8"));
  if (stat === undefined) return undefined;
  // Start splitting at field 3, because the command name before it may contain spaces and parentheses.
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  const [state, parent, group] = fields;
  return {
    name: stat.slice(stat.indexOf("(") + 1, stat.lastIndexOf(")")),
    zombie: state === "Z" || state === "X",
    busy: state === "R" || state === "D",
    suspended: state === "T",
    parent: Number(parent),
    group: Number(group),
    started: fields[19] ?? "",
  };
}

export function isAlive(pid: number, started: string | undefined): boolean {
  try {
    process.kill(pid, 0);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "EPERM") return false;
  }
  const stat = statOf(pid);
  return !stat?.zombie && (started === undefined || stat?.started === started);
}

/**
 * Our PID namespace. A PID alone is ambiguous, because processes in different containers can have the same
 * one.
 */
const NAMESPACE = onLinux(() => readlinkSync("/proc/self/ns/pid"))?.replaceAll(/\D/g, "") ?? "0";
/** A hash of the hostname, because two machines that share a disk may have the same namespace ID. */
const HOST = createHash("sha256").update(hostname()).digest("hex").slice(0, 8);

/** An identifier for this process that stays unique even if its PID is reused. */
export const THIS_PROCESS = [NAMESPACE, process.pid, statOf(process.pid)?.started ?? "", HOST].join(".");

/**
 * Checks whether a process has exited, given its `THIS_PROCESS` identifier. Returns undefined if it is on
 * another host or in another PID namespace.
 */
export function hasExited(name: string): boolean | undefined {
  const [namespace, pid, started, host = HOST] = name.split(".");
  return namespace === NAMESPACE && host === HOST ? !isAlive(Number(pid), started || undefined) : undefined;
}

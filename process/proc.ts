/** What Linux shows of processes in /proc. On other systems, nothing is found. */
import { createHash } from "node:crypto";
import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { hostname } from "node:os";

/** Returns undefined on other systems, and if the process has ended or belongs to another user. */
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
  // This differs from `process.pid` if /proc belongs to another PID namespace.
  const main = onLinux(() => readlinkSync("/proc/self"));
  return (onLinux(() => readdirSync("/proc/self/task")) ?? []).filter((id) => id !== main).map(Number);
}

/** The arguments or the variables of a process. */
export function listOf(pid: number, file: "cmdline" | "environ"): readonly string[] {
  return onLinux(() => readFileSync(`/proc/${pid}/${file}`, "utf8"))?.split("\0") ?? [];
}

export interface ProcessStat {
  /** A process stays as a zombie until its parent reads its exit status. In some containers that never happens. */
  readonly zombie: boolean;
  /** It is running, or is waiting for a core or for the disk. */
  readonly busy: boolean;
  /** It was suspended by a signal. */
  readonly suspended: boolean;
  readonly parent: number;
  readonly group: number;
  /** The start time, in clock ticks since boot. */
  readonly started: string;
}

/** See proc_pid_stat(5). */
export function statOf(pid: number): ProcessStat | undefined {
  const stat = onLinux(() => readFileSync(`/proc/${pid}/stat`, "utf8"));
  if (stat === undefined) return undefined;
  // The split begins at field 3, because the command name before it may contain spaces and brackets.
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  const [state, parent, group] = fields;
  return {
    zombie: state === "Z" || state === "X",
    busy: state === "R" || state === "D",
    suspended: state === "T",
    parent: Number(parent),
    group: Number(group),
    started: fields[19] ?? "",
  };
}

export function lives(pid: number, started: string | undefined): boolean {
  try {
    process.kill(pid, 0);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "EPERM") return false;
  }
  const stat = statOf(pid);
  return !stat?.zombie && (started === undefined || stat?.started === started);
}

/** Process ids have a meaning in their namespace only: processes in several containers can have the same one. */
const NAMESPACE = onLinux(() => readlinkSync("/proc/self/ns/pid"))?.replaceAll(/\D/g, "") ?? "0";
/** Machines that share a disk can have the same namespace. */
const HOST = createHash("sha256").update(hostname()).digest("hex").slice(0, 8);

/** Names this process, also after its id was given to another one. */
export const THIS_PROCESS = [NAMESPACE, process.pid, statOf(process.pid)?.started ?? "", HOST].join(".");

/** Whether the process with such a name has ended. Undefined if it cannot be seen from here. */
export function hasExited(name: string): boolean | undefined {
  const [namespace, pid, started, host = HOST] = name.split(".");
  return namespace === NAMESPACE && host === HOST ? !lives(Number(pid), started || undefined) : undefined;
}

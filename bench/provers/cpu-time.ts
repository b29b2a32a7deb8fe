import { readFileSync } from "node:fs";

/** Returns a process's CPU time, including that of children that have exited. */
export function cpuMs(pid: number): number {
  const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1]?.split(" ") ?? [];
  return 10 * fields.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks), 0);
}

/** Returns the CPU time of a process's main thread. */
export const mainThreadMs = (pid: number): number =>
  Number.parseInt(readFileSync(`/proc/${pid}/task/${pid}/schedstat`, "utf8"), 10) / 1e6;

/** Returns the CPU time of the calling thread. */
export function threadMs(): number {
  // Linux updates a running thread's CPU time once per tick, but reading the process's time refreshes it.
  process.cpuUsage();
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1_000;
}

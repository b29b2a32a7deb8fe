/** Finds running processes by a unique argument in their command line. */
import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";

/**
 * Returns the PIDs of other processes whose command line contains `mark`. Zombies have no command line, so
 * they aren't included.
 */
export function remainingProcesses(mark: string): readonly number[] {
  if (process.platform !== "linux") {
    const lines = execFileSync("ps", ["-A", "-ww", "-o", "pid=,args="], { encoding: "latin1" }).split("\n");
    const pids = lines.filter((line) => line.includes(mark)).map((line) => Number.parseInt(line, 10));
    return pids.filter((pid) => pid !== process.pid);
  }
  return readdirSync("/proc").flatMap((entry) => {
    if (!/^\d+$/.test(entry) || Number(entry) === process.pid) return [];
    try {
      return readFileSync(`/proc/${entry}/cmdline`, "latin1").includes(mark) ? [Number(entry)] : [];
    } catch {
      return [];
    }
  });
}

/** Reads the CPU time and peak memory of running `troika-sp1 serve` processes from Linux's /proc. */
import { readdirSync, readFileSync } from "node:fs";

const TICKS_PER_MINUTE = 6_000;
/**
 * The positions of `utime`, `stime`, `cutime` and `cstime` in /proc/PID/stat, counted after the process name.
 */
const TIME_FIELDS = { from: 11, to: 15 };

export interface Usage {
  readonly cpu_minutes: number;
  readonly peak_gb: number;
}

function read(pid: string, file: string): string {
  try {
    return readFileSync(`/proc/${pid}/${file}`, "utf8");
  } catch {
    // The process has exited.
    return "";
  }
}

/** Returns the cumulative resource usage of the provers whose ELF is in `directory`. */
export function proverUsage(directory: string): Record<"lines" | "total", Usage | undefined> {
  const usage: ReturnType<typeof proverUsage> = { lines: undefined, total: undefined };
  for (const pid of readdirSync("/proc").filter((name) => /^\d+$/.test(name))) {
    const [, verb, elf, flag] = read(pid, "cmdline").split("\0");
    if (verb !== "serve" || !elf?.startsWith(directory)) continue;
    const fields = read(pid, "stat").split(") ").at(-1)?.split(" ") ?? [];
    const ticks = fields.slice(TIME_FIELDS.from, TIME_FIELDS.to).reduce((sum, each) => sum + Number(each), 0);
    const peakKib = Number(/VmHWM:\s*(\d+)/.exec(read(pid, "status"))?.[1] ?? 0);
    const found = {
      cpu_minutes: Number((ticks / TICKS_PER_MINUTE).toFixed(1)),
      peak_gb: Number(((peakKib * 1_024) / 1e9).toFixed(1)),
    };
    const circuit = flag === "--aggregate" ? "total" : "lines";
    // Another circuit's idle prover can have the same ELF, so pick the process with the highest peak.
    if (found.peak_gb >= (usage[circuit]?.peak_gb ?? 0)) usage[circuit] = found;
  }
  return usage;
}

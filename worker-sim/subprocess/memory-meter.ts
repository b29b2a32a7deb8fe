/** Measures the total memory of a program's processes by sampling /proc. This works only on Linux. */
import { readFile } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { statusOf } from "../../process/proc.ts";

const FIRST_DELAY_MS = 10;
const DELAY_MS_MAX = 250;
/**
 * The delay between samples, as a multiple of the time that a sample takes. Sampling can be expensive: to
 * avoid double-counting shared pages, the kernel walks all page tables, which takes about a second per 100
 * GB.
 */
const DELAY_PER_SAMPLE_TIME = 10;
/** If one process accounts for this fraction of the total, double-counting shared pages is negligible. */
const DOMINANT_SHARE = 0.95;

/** Returns a function that looks up the fields of a /proc file in bytes. A missing field is 0. */
function fieldsOf(text: string): (field: string) => number {
  return (field) => 1_024 * Number(new RegExp(`^${field}:\\s*(\\d+) kB`, "m").exec(text)?.[1] ?? 0);
}

const sum = (all: readonly number[]): number => all.reduce((total, bytes) => total + bytes, 0);
const meters = new Set<MemoryMeter>();

/** Returns the total memory, in bytes, currently used by the commands that this process has started. */
export async function memoryOfCommands(): Promise<number> {
  return sum(await Promise.all(Array.from(meters, async (meter) => (await meter.sample()).now)));
}

export class MemoryMeter {
  readonly #processes: () => readonly number[];

  constructor(processes: () => readonly number[]) {
    this.#processes = processes;
    meters.add(this);
  }

  close(): void {
    meters.delete(this);
  }

  /**
   * Measures the program's current memory. `peak` also includes each process's own high-water mark, which
   * catches spikes between samples.
   */
  async sample(): Promise<{ readonly now: number; readonly peak: number }> {
    const pids = this.#processes();
    const states = pids.map((pid) => fieldsOf(statusOf(pid)));
    const resident = states.map((field) => field("VmRSS"));
    let now = sum(resident);
    if (Math.max(0, ...resident) < DOMINANT_SHARE * now) {
      const read = (pid: number) => readFile(`/proc/${pid}/smaps_rollup`, "utf8").catch(() => "");
      const shares = (await Promise.all(pids.map(read))).map(fieldsOf);
      now = sum(shares.map((field, nth) => field("Pss") || (resident[nth] ?? 0)));
    }
    return { now, peak: Math.max(now, ...states.map((field) => field("VmHWM"))) };
  }

  /**
   * Samples until `signal` is aborted, and returns the peak in bytes, or undefined if no process was seen.
   */
  async peakUntil(signal: AbortSignal): Promise<number | undefined> {
    let peak = 0;
    // Keep the delay short until the program is running. Its guard process can take longer to start than a
    // small proof takes to run, so with a faster backoff we could miss the proof entirely.
    for (
      let delayMs = FIRST_DELAY_MS;
      ;
      delayMs = Math.min(delayMs * (peak > 0 ? 1.2 : 1.02), DELAY_MS_MAX)
    ) {
      const [began, isLast] = [performance.now(), signal.aborted];
      const sampled = await this.sample();
      peak = Math.max(peak, sampled.peak);
      if (isLast) return peak || undefined;
      // Cap the delay based on memory size. Otherwise we would sample too rarely on a busy machine, where
      // every read is slow.
      const costlyMs = Math.min(DELAY_PER_SAMPLE_TIME * (performance.now() - began), sampled.now / 1e7);
      await sleep(Math.max(delayMs, costlyMs), undefined, { signal }).catch(() => {});
    }
  }
}

/** Measures the elapsed time and the CPU time of a function or a program. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import type { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { killGroupOnExit } from "../../test/support/children.ts";

export interface Cost {
  readonly ms: number;
  readonly cpuMs: number;
}

export interface Finished extends Cost {
  readonly stdout: string;
}

/** Measures work in this process. */
export async function timed(work: () => Promise<unknown>): Promise<Cost> {
  const [began, before] = [performance.now(), process.cpuUsage()];
  await work();
  const { user, system } = process.cpuUsage(before);
  return { ms: performance.now() - began, cpuMs: (user + system) / 1_000 };
}

/** Measures a program and its children, and throws if it fails. Bash's `times` is more precise than /proc. */
export async function run(
  command: readonly string[],
  options: { readonly cwd: string; readonly env: NodeJS.ProcessEnv },
): Promise<Finished> {
  const began = performance.now();
  const child = killGroupOnExit(
    spawn("bash", ["-c", '"$@" 3>&- && times >&3', "bash", ...command], {
      ...options,
      detached: true,
      stdio: ["ignore", "pipe", "pipe", "pipe"],
    }),
  );
  const output = Promise.all(child.stdio.slice(1).map((stream) => text(stream as Readable)));
  const [[status], [stdout = "", stderr, times = ""]] = await Promise.all([once(child, "exit"), output]);
  const ms = performance.now() - began;
  if (status !== 0) throw new Error(`${command.join(" ")} exited with ${status}: ${stderr}`);
  const seconds = Array.from(times.matchAll(/(\d+)m([\d.]+)s/g), ([, m, s]) => 60 * Number(m) + Number(s));
  return { ms, cpuMs: 1_000 * seconds.reduce((sum, part) => sum + part), stdout };
}

/**
 * Runs `troika serve` with a wall clock that the test controls, in both Node and workerd. The system clock is
 * unaffected.
 */
import { type ChildProcess, execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { killOnExit } from "../support/children.ts";

const TROIKA = join(import.meta.dirname, "../../cli/troika.js");

export const hasCompiler = process.platform === "linux" && spawnSync("cc", ["--version"]).status === 0;

/** Compiles the LD_PRELOAD library that shifts the clock, and returns its path. */
export function buildClockShift(directory: string): string {
  const library = join(directory, "clock-shift.so");
  execFileSync("cc", ["-shared", "-fPIC", join(import.meta.dirname, "clock-shift.c"), "-o", library]);
  return library;
}

function descendantsOf(pid: number): readonly number[] {
  const children = readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8").split(" ").filter(Boolean);
  return children.map(Number).flatMap((child) => [child, ...descendantsOf(child)]);
}

export class ClockedHost {
  /** The host's combined stdout and stderr. */
  log = "";
  readonly #directory: string;
  readonly #library: string;
  readonly #shift: string;
  #serve: ChildProcess | undefined;

  constructor(directory: string, library: string) {
    this.#directory = directory;
    this.#library = library;
    this.#shift = join(directory, "clock");
    writeFileSync(this.#shift, Buffer.alloc(8));
  }

  setClock(aheadS: number): void {
    writeFileSync(this.#shift, BigInt64Array.of(BigInt(aheadS)), { flag: "r+" });
  }

  start(): void {
    const env = { ...process.env, LD_PRELOAD: this.#library, CLOCK_SHIFT: this.#shift };
    const serve = spawn(process.execPath, ["--no-warnings", TROIKA, "serve", this.#directory], { env });
    for (const output of [serve.stdout, serve.stderr]) output.on("data", (text) => (this.log += text));
    this.#serve = killOnExit(serve);
  }

  /** Sends the signal to all processes of the host. */
  signal(signal: NodeJS.Signals): void {
    const pid = this.#serve?.pid;
    if (pid !== undefined) for (const one of [pid, ...descendantsOf(pid)]) process.kill(one, signal);
  }

  async kill(): Promise<void> {
    if (this.#serve === undefined) return;
    const gone = once(this.#serve, "exit");
    this.signal("SIGKILL");
    this.#serve = undefined;
    await gone;
  }
}

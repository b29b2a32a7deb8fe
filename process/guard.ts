/**
 * The guard is a small process that sits between a parent (the "launcher") and a program, and makes sure that
 * the program leaves no processes behind. Only guarded.ts starts it.
 *
 * It runs the program in a separate process group, and terminates the entire group when:
 *
 * - the guard receives a signal;
 * - the program exits (killing wrangler doesn't stop its workerd, for example);
 * - the launcher exits, even if it was killed with SIGKILL.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { getPriority, setPriority } from "node:os";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { otherThreadIds, processIds, statOf } from "./proc.ts";
import { createShortPath } from "./short-path.ts";

export interface GuardOptions {
  /** The program's working directory. This and `env` default to the guard's own. */
  readonly cwd?: string;
  readonly env?: NodeJS.ProcessEnv;
  readonly command: string;
  readonly args: readonly string[];
  /** The niceness of the program and all its threads. */
  readonly nice: number;
  /** Time between SIGTERM and SIGKILL. */
  readonly grace_ms: number;
  /** Whether the program reads the guard's standard input. */
  readonly stdin: boolean;
  /**
   * If the program exits with status 0, leave its remaining processes running until the launcher sends a
   * message. If a signal arrives first, the program is reported as killed by that signal, because its work
   * may be incomplete.
   */
  readonly lingers?: boolean | undefined;
  /** The program's temporary directory. `TMPDIR` is set to a short path that leads to it. */
  readonly temporary?: string | undefined;
}

/**
 * A status update from the guard to the launcher. `group` is the program's process group ID, which is also
 * its PID.
 */
export type GuardMessage =
  | { readonly type: "running"; readonly group: number }
  | { readonly type: "failed"; readonly reason: string }
  | { readonly type: "lingering" }
  | { readonly type: "ended"; readonly code: number | null; readonly signal: string | null };

/**
 * Node's compile cache for the guard. In a source checkout, type stripping would otherwise dominate the
 * guard's startup time. The program doesn't inherit this setting.
 */
export const COMPILE_CACHE = fileURLToPath(new URL("../node_modules/.cache/guard", import.meta.url));
const POLL_MS = 40;
/**
 * A shorter grace period for when the launcher has exited, since its programs have nothing left to finish.
 */
const ORPHAN_GRACE_MS = 1_000;
const KILL_WAIT_MS = 2_000;

/** Whether any process in the group is still running. */
export function isGroupAlive(group: number): boolean {
  try {
    process.kill(-group, 0);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "EPERM") return false;
  }
  return process.platform !== "linux" || hasRunningProcess(group);
}

function hasRunningProcess(group: number): boolean {
  return processIds().some((pid) => {
    const stat = statOf(pid);
    return stat?.group === group && !stat.zombie;
  });
}

export function signalGroup(group: number, signal: NodeJS.Signals): void {
  try {
    process.kill(-group, signal);
  } catch {
    // The group has already exited.
  }
}

/** Sends SIGTERM to the process group, then SIGKILL if any process is still running after `graceMs`. */
export async function terminateGroup(group: number, graceMs: number): Promise<void> {
  signalGroup(group, "SIGTERM");
  const terminatedAt = performance.now();
  while (isGroupAlive(group) && performance.now() - terminatedAt < graceMs) await sleep(POLL_MS);
  signalGroup(group, "SIGKILL");
  const killed = performance.now();
  while (isGroupAlive(group) && performance.now() - killed < KILL_WAIT_MS) await sleep(POLL_MS);
}

/**
 * Waits until the listeners have seen every signal that was sent so far. Any thread can receive a signal and
 * pass it to the event loop, so on a busy machine, a child's exit or a message can overtake a signal that
 * came before it.
 */
async function waitForPendingSignals(): Promise<void> {
  // There is no timeout, because a stalled thread may still have a signal to deliver. The launcher can still
  // stop the guard.
  while (otherThreadIds().some((id) => statOf(id)?.busy)) await sleep(1);
  // Yield twice, because the current iteration of the event loop may already have polled for signals.
  await nextTurn();
  await nextTurn();
}

function report(message: GuardMessage): void {
  if (process.connected) process.send?.(message, () => {});
}

function failToStart(error: Error): never {
  report({ type: "failed", reason: error.message });
  process.exit(1);
}

/**
 * Spawns the program. Node emits some spawn errors as events and throws others, such as ENOMEM and ETXTBSY.
 * We report both as a failure to start, so that they aren't mistaken for the program exiting.
 */
function start({
  command,
  args,
  cwd,
  env = process.env,
  nice,
  stdin,
  temporary,
}: GuardOptions): ChildProcess {
  try {
    // Only root may lower its niceness.
    if (nice > Math.max(0, getPriority())) setPriority(nice);
    return spawn(command, args, {
      cwd,
      env: temporary === undefined ? env : { ...env, TMPDIR: createShortPath(temporary) },
      stdio: [stdin ? "inherit" : "ignore", "inherit", "inherit"],
      detached: true,
    }).on("error", failToStart);
  } catch (error) {
    return failToStart(error as Error);
  }
}

function guard(order: GuardOptions): void {
  // Install the listeners before spawning. Otherwise, a signal could kill the guard and leave the program
  // running.
  for (const signal of ["SIGTERM", "SIGINT", "SIGHUP"] as const) {
    process.on(signal, () => interrupt(signal, order.grace_ms));
  }
  const child = start(order);
  let ending: Promise<void> | undefined;
  let interruptedBy: string | undefined;
  const end = (graceMs: number) => {
    if (child.pid === undefined) process.exit(1);
    ending ??= terminateGroup(child.pid, graceMs);
    return ending;
  };
  async function finish(code: number | null, signal: string | null): Promise<never> {
    await end(order.grace_ms);
    const wasInterrupted = order.lingers && code === 0 && interruptedBy !== undefined;
    const outcome = wasInterrupted ? { code: null, signal: interruptedBy ?? null } : { code, signal };
    report({ type: "ended", ...outcome });
    process.exit(outcome.code ?? 1);
  }
  let resume = () => {};
  function interrupt(signal: string, graceMs: number): void {
    if (ending === undefined) interruptedBy = signal;
    void end(graceMs);
    resume();
  }
  child.on("spawn", () => report({ type: "running", group: child.pid ?? 0 }));
  child.on("exit", (code, signal) => {
    if (!order.lingers || code !== 0 || ending !== undefined) return void finish(code, signal);
    resume = () => void finish(code, signal);
    process.once("message", () => waitForPendingSignals().then(resume));
    report({ type: "lingering" });
  });
  const orphaned = () => interrupt("SIGHUP", Math.min(order.grace_ms, ORPHAN_GRACE_MS));
  process.on("disconnect", orphaned);
  if (!process.connected) orphaned();
}

if (import.meta.main) {
  if (process.env.NODE_COMPILE_CACHE === COMPILE_CACHE) delete process.env.NODE_COMPILE_CACHE;
  const [, , order] = process.argv;
  if (order === undefined) process.once("message", guard);
  else guard(JSON.parse(order) as GuardOptions);
}

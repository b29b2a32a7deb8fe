/**
 * Cleans up the child processes and temporary directories of tests and benchmarks when this process exits,
 * unless it is killed with SIGKILL.
 */
import type { ChildProcess } from "node:child_process";
import { rmSync } from "node:fs";

/**
 * Spawn options that start a child process in its own session in CI.
 *
 * Linux can divide CPU time by session before dividing it by process. On a busy CI machine, replicas that
 * shared a session with all the test workers would stall long enough to trigger elections. Outside CI,
 * children stay in our process group, so that `mutate` can kill them after a timeout.
 */
export const OWN_SESSION = { detached: Boolean(process.env.CI) };

/** The child processes to kill on exit, and the signal to send to each. */
const children = new Map<ChildProcess, NodeJS.Signals>();
/** Process group leaders, whose entire groups are killed on exit. */
const leaders = new Set<ChildProcess>();
const directories = new Set<string>();
const cleanups = new Set<() => void>();

process.on("exit", () => {
  for (const [child, signal] of children) child.kill(signal);
  for (const leader of leaders) killGroup(leader);
  for (const directory of directories) rmSync(directory, { recursive: true, force: true });
  for (const undo of cleanups) undo();
});
for (const signal of ["SIGINT", "SIGTERM"] as const) process.once(signal, () => process.exit(1));

/** Sends SIGKILL to the process group of a child that was spawned with `detached`. */
export function killGroup({ pid }: ChildProcess): void {
  if (pid === undefined) return;
  try {
    process.kill(-pid, "SIGKILL");
  } catch {
    // The group has already exited.
  }
}

/** Removes `directory` when this process exits, if it still exists. */
export function removeOnExit(directory: string): string {
  directories.add(directory);
  return directory;
}

/** Runs `undo` when this process exits. Call the returned function to run it earlier instead. */
export function runOnExit(undo: () => void): () => void {
  cleanups.add(undo);
  return () => {
    if (cleanups.delete(undo)) undo();
  };
}

/**
 * Kills the child's process group when this process exits. The child must have been spawned with `detached`.
 */
export function killGroupOnExit<Child extends ChildProcess>(leader: Child): Child {
  leaders.add(leader);
  leader.once("exit", () => leaders.delete(leader));
  return leader;
}

export function killOnExit<Child extends ChildProcess>(
  child: Child,
  signal: NodeJS.Signals = "SIGKILL",
): Child {
  children.set(child, signal);
  child.once("exit", () => children.delete(child));
  return child;
}

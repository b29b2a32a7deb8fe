/**
 * Simulates separate machines by giving each host a private copy of its directory. As in a real deployment,
 * rerunning `hosts init` then changes only the operator's copy.
 */
import { cpSync, existsSync } from "node:fs";
import { join } from "node:path";

/**
 * Copies the given files (by default, all of them) from the operator's `root/hosts` directory to a host's
 * machine. Returns the host's directory on that machine.
 */
export function copyToMachine(root: string, name: string, ...files: readonly string[]): string {
  const machine = join(root, "machines", name);
  for (const file of files.length === 0 ? ["."] : files)
    cpSync(join(root, "hosts", name, file), join(machine, file), { recursive: true });
  return machine;
}

/** Returns the host's directory on its machine. The first call sets the machine up. */
export function machineOf(root: string, name: string): string {
  const machine = join(root, "machines", name);
  return existsSync(machine) ? machine : copyToMachine(root, name);
}

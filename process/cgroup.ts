/**
 * Finds the CPU and memory limits of this process under cgroup v1 and v2. Node misses v1's CPU quota, quotas
 * below one core, and limits that are set on a parent cgroup.
 */
import { readFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join, relative } from "node:path";

/** Returns an empty string if the file is unreadable, as on other systems or for a disabled controller. */
function read(...path: readonly string[]): string {
  try {
    return readFileSync(join(...path), "utf8");
  } catch {
    return "";
  }
}

/** Decodes the octal escapes that mountinfo uses for spaces and backslashes. */
function unescapePath(path: string): string {
  return path.replaceAll(/\\([0-7]{3})/g, (_, octal) => String.fromCharCode(Number.parseInt(octal, 8)));
}

/** Lists the directories of this process's cgroup and of its visible ancestors. */
function cgroupDirectories(controller: string): readonly string[] {
  const hasController = (list = ""): boolean => list.split(",").includes(controller);
  const memberships = [...read("/proc/self/cgroup").matchAll(/^\d+:([^:]*):(.*)$/gm)];
  const v1 = memberships.find(([, controllers]) => hasController(controllers));
  const own = (v1 ?? memberships.find(([, controllers]) => controllers === ""))?.[2];
  if (own === undefined) return [];
  const mounts = read("/proc/self/mountinfo").matchAll(
    /^\S+ \S+ \S+ (\S+) (\S+) .* - (cgroup2?) \S+ (\S+)$/gm,
  );
  return [...mounts].flatMap(([, root = "", mountPoint = "", type, options]) => {
    if (v1 ? !hasController(options) : type !== "cgroup2") return [];
    // Docker mounts only the container's part of a v1 hierarchy, but `own` is the full path on the host.
    const names = relative(unescapePath(root), own).split("/").filter(Boolean);
    if (names[0] === "..") return [];
    return [unescapePath(mountPoint), ...names].map((_, depth, parts) => join(...parts.slice(0, depth + 1)));
  });
}

/**
 * Returns the lowest limit set on this cgroup or its ancestors. "max", -1 and a missing file all mean
 * unlimited.
 */
function lowestLimit(controller: string, limitIn: (directory: string) => number): number {
  return Math.min(
    ...cgroupDirectories(controller)
      .map(limitIn)
      .filter((limit) => limit > 0),
  );
}

/** Returns the number of cores that this process can keep busy, which is at least one. */
export function usableCores(): number {
  const quota = lowestLimit("cpu", (directory) => {
    const v2 = read(directory, "cpu.max");
    const [time, period] = v2
      ? v2.split(" ")
      : [read(directory, "cpu.cfs_quota_us"), read(directory, "cpu.cfs_period_us")];
    return Number(time) / Number(period);
  });
  return Math.max(1, Math.min(availableParallelism(), Math.floor(quota)));
}

/** Returns the memory limit in bytes, or Infinity if there is none. */
export function cgroupMemoryLimit(): number {
  return lowestLimit("memory", (directory) =>
    Number(read(directory, "memory.max") || read(directory, "memory.limit_in_bytes")),
  );
}

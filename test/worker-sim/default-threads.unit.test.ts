/**
 * Tests a pool's default thread count on a wide range of machines, such as a small container on a large host.
 */
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import os from "node:os";
import { afterEach, expect, test, vi } from "vitest";
import { allowedMemory, installedMemory, Machine } from "../../worker-sim/machine/admission-control.ts";
import { reducibleSettings } from "../../worker-sim/machine/thread-settings.ts";
import { readPoolConfiguration } from "../../worker-sim/pool/configuration.ts";
import { affordableCores, fixedBytes } from "../../worker-sim/prover/memory-estimate.ts";

afterEach(() => {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
});

const { readFileSync } = fs;

/**
 * Configures a pool on a mock machine with the given cores and memory.
 *
 * @param kernelFiles The complete contents of /proc and /sys, keyed by path.
 */
function poolOn(cores: number, bytes: number, env = {}, kernelFiles: Record<string, string> = {}) {
  vi.spyOn(fs, "readFileSync").mockImplementation((path, options) => {
    if (!/^\/(proc|sys)\//.test(String(path))) return readFileSync(path, options);
    const text = kernelFiles[String(path)];
    if (text === undefined) throw new Error("ENOENT");
    return `${text}\n`;
  });
  vi.spyOn(os, "availableParallelism").mockReturnValue(cores);
  vi.spyOn(os, "totalmem").mockReturnValue(1e12);
  vi.spyOn(process, "constrainedMemory").mockReturnValue(bytes);
  syncBuiltinESMExports();
  const configuration = readPoolConfiguration(env);
  const { threads, proof_cores = affordableCores(allowedMemory(configuration)) } = configuration;
  const limits = { ...configuration, reducible: reducibleSettings(threads, proof_cores) };
  return { threads, machine: new Machine(limits, fixedBytes(threads, proof_cores)) };
}

const proofOf = (bytes: number) => ({ bytes, built_in: { zkey: "a", key_bytes: 0, fallback_bytes: 0 } });

test("the default thread count leaves most of the memory for proofs, on machines of all sizes", () => {
  for (const cores of [1, 2, 3, 4, 8, 16, 24, 28, 37, 64, 96, 128, 192]) {
    for (const gb of [1, 1.074, 1.5, 2, 2.147, 3, 4.295, 8, 16, 32, 64, 128, 256, 512]) {
      const { threads, machine } = poolOn(cores, gb * 1e9);
      const shape = `${cores} cores, ${gb} GB`;
      expect(machine.spare_bytes, shape).toBeGreaterThan(machine.memory_bytes / 2);
      machine.assertFits(proofOf(machine.memory_bytes / 2));
      expect(machine.room(proofOf(50e6)), shape).toBeGreaterThanOrEqual(threads);
      if (gb >= cores / 2) expect(threads, shape).toBe(cores);
      else expect(threads, shape).toBeGreaterThanOrEqual(Math.floor(gb));
    }
  }
});

test("the out-of-memory error doesn't advise lowering settings that are already 1", () => {
  const { machine } = poolOn(1, 2 ** 30);
  expect(() => machine.assertFits(proofOf(850e6))).toThrow(/\)\. Give the machine or container more memory$/);
});

test("the default thread count depends on MEMORY_GB and PROOF_CORES, and CONCURRENCY overrides it", () => {
  const threadsWith = (env: object) => poolOn(24, 64e9, env).threads;
  expect(threadsWith({ MEMORY_GB: "2" })).toBe(4);
  expect(threadsWith({ MEMORY_GB: "2", PROOF_CORES: "1" })).toBe(9);
  expect(threadsWith({ MEMORY_GB: "0.1" })).toBe(1);
  expect(threadsWith({ MEMORY_GB: "2", CONCURRENCY: "24" })).toBe(24);
});

test.each([
  [
    { CONCURRENCY: "24" },
    828e3,
    "a proof needs about 0.828 MB and the pool itself 2.73 GB, but this pool has 1.72 GB (MEMORY_GB). Lower CONCURRENCY and PROOF_CORES, or give the machine or container more memory",
  ],
  [
    { CONCURRENCY: "1", PROOF_CORES: "8" },
    1.6e9,
    "a proof needs about 1.6 GB and the pool itself 660 MB, but this pool has 1.72 GB (MEMORY_GB). Lower PROOF_CORES, or give the machine or container more memory",
  ],
  [
    { MEMORY_GB: "0.5" },
    1.2e9,
    "a proof needs about 1.2 GB and the pool itself 240 MB, but this pool has 500 MB (MEMORY_GB). Raise MEMORY_GB",
  ],
  [
    {},
    3e9,
    "a proof needs about 3 GB and the pool itself 840 MB, but this pool has 1.72 GB (MEMORY_GB). Give the machine or container more memory",
  ],
])(
  "with %j, the out-of-memory error reports consistent numbers and suggests a fix",
  (env, bytes, message) => {
    expect(() => poolOn(24, 2 ** 31, env).machine.assertFits(proofOf(bytes))).toThrow(message);
  },
);

const v1 = (root: string, quota: number) => ({
  "/proc/self/cgroup": "5:cpuset:/\n4:cpu,cpuacct:/docker/a b\n3:memory:/docker/a b\n0::/",
  "/proc/self/mountinfo": ["cpuset", "cpu,cpuacct", "memory"]
    .map((name) => `37 36 0:33 ${root} /sys/fs/cgroup/${name} ro master:9 - cgroup cgroup rw,${name}`)
    .join("\n"),
  "/sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us": String(quota),
  "/sys/fs/cgroup/cpu,cpuacct/cpu.cfs_period_us": "100000",
  "/sys/fs/cgroup/memory/memory.limit_in_bytes": String(64e9),
});
const v2 = (parent: string, own: string) => ({
  "/proc/self/cgroup": "0::/pod/pool",
  "/proc/self/mountinfo": "46 36 0:42 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw,nsdelegate",
  "/sys/fs/cgroup/pod/cpu.max": `${parent} 100000`,
  "/sys/fs/cgroup/pod/pool/cpu.max": `${own} 100000`,
  "/sys/fs/cgroup/pod/memory.max": String(64e9),
  "/sys/fs/cgroup/pod/pool/memory.max": "max",
});

test.for([
  ["a v1 quota in Docker", v1("/docker/a\\040b", 800_000), 8],
  ["a fractional v1 quota on an ancestor", v1("/", 765_000), 7],
  ["v1 without a quota", v1("/", -1), 96],
  ["a v2 quota below one core", v2("max", "50000"), 1],
  ["a lower v2 quota on the parent", v2("400000", "800000"), 4],
  ["v2 without a quota", v2("max", "max"), 96],
] as const)(
  "a pool on a 96-core host detects its cgroup's CPU and memory limits, given %s",
  ([, files, cores]) => {
    expect([poolOn(96, 0, {}, files).threads, installedMemory()]).toEqual([cores, 64e9]);
  },
);

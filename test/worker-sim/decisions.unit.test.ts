/** Unit tests for the pool's decision functions. test/real-fleet exercises them in real pools. */
import { expect, test } from "vitest";
import { changeCosts } from "../../worker-sim/commands/decisions.ts";
import { blame } from "../../worker-sim/failures/blame.ts";
import { ProverError } from "../../worker-sim/failures/prover-error.ts";
import {
  afterDirective,
  afterRefusal,
  canStartUnconfirmed,
  leasesToPull,
  prefetchDepth,
} from "../../worker-sim/pool/decisions.ts";

test.each([
  "called `Result::unwrap()` on an `Err` value: AllocError",
  "malloc failed",
  "Error: malloc of size 8589934592 failed",
  "cudaMalloc(&points, bytes) failed",
  "failed to allocate 34359738368 bytes",
  "cudaErrorMemoryAllocation",
  "called `Result::unwrap()` on an `Err` value: AllocationFailed",
  "fatal error: runtime: out of memory",
])("%j on stderr means that the machine ran out of memory", (stderr) => {
  expect(blame("exit-101", stderr)).toEqual({ cause: "machine", lacks: "memory", retryable: true });
});

test.each([
  "CUDA error: no CUDA-capable device is detected",
  "RuntimeError: No CUDA GPUs are available",
  "DriverError(CUDA_ERROR_NO_DEVICE)",
  "there is no CUDA device",
  "called `Result::unwrap()` on an `Err` value: InvalidDevice",
  "Error 803: system has unsupported display driver / cuda driver combination",
  "Failed to initialize NVML: Driver/library version mismatch",
  "CUDA error: CUDA-capable device(s) is/are busy or unavailable",
  "all CUDA-capable devices are busy or unavailable",
  "CUDA error: invalid device ordinal",
  "no kernel image is available for execution on the device",
  "the provided PTX was compiled with an unsupported toolchain.",
  "uncorrectable ECC error encountered",
  "cudaErrorECCUncorrectable",
  "cudaErrorInsufficientDriver",
  "DriverError(CUDA_ERROR_NO_BINARY_FOR_GPU)",
  "OSError: libcuda.so.1: cannot open shared object file: No such file or directory",
  "write: No space left on device",
])("%j on stderr is a machine fault unrelated to memory", (stderr) => {
  expect(blame("exit-1", stderr)).toEqual({ cause: "machine", retryable: true });
});

test.each([
  "malloc(): corrupted top size",
  "malloc.c:2379: sysmalloc: Assertion `old_top' failed.",
  "using CUDA device 0\nconstraint 17 failed",
  "CUDA error: an illegal memory access was encountered",
  "CUDA error: device-side assert triggered",
  "cudaErrorInvalidDevicePointer",
  "called `Result::unwrap()` on an `Err` value: UnknownError",
  "invalid device signature in the attestation",
])("%j on stderr is blamed on the task", (stderr) => {
  expect(blame("exit-1", stderr)).toEqual({ cause: "task", retryable: true });
});

test("exit code 65 is never retried, regardless of stderr", () => {
  expect(blame("invalid-input", "malloc failed")).toEqual({ cause: "task", retryable: false });
});

test("the pool gives up an unknown or lost lease only if the report comes from the cluster that granted it", () => {
  expect([true, false].map((same) => afterRefusal("lease-unknown", same))).toEqual(["drop", "keep"]);
  expect([true, false].map((same) => afterDirective("lost", same))).toEqual(["stop", "go-on"]);
  expect([afterRefusal("lease-superseded", false), afterDirective("cancel", false)]).toEqual([
    "drop",
    "drop",
  ]);
});

test("a proof waits for confirmation before starting if the cluster may have revoked its lease", () => {
  const jobs = [{ received_at: 990 }, { received_at: 0 }, { received_at: 990, reported_unstarted: true }];
  expect(jobs.map((job) => canStartUnconfirmed(job, 1_000))).toEqual([true, false, false]);
});

test("a pull is limited by lease capacity, machine capacity and the maximum heartbeat size", () => {
  const idle = { leaseLimit: 4, counted: 0, held: 0, unstarted: 0, prefetch: 2, room: Infinity };
  const changes = [{}, { counted: 3 }, { room: 0 }, { room: 0, unstarted: 3 }, { held: 999 }];
  expect(changes.map((change) => leasesToPull({ ...idle, ...change }))).toEqual([4, 1, 2, 0, 1]);
});

test("a circuit's key load cost is estimated from how much longer its first proof took than later ones", () => {
  const timings = new Map([
    ["a", { first_ms: 2_200, later_ms: 200 }],
    ["b", { first_ms: 900 }],
    ["c", {}],
  ]);
  expect(changeCosts(timings, ["a"], 1)).toEqual({ b: 900, c: 2_000 });
  expect(changeCosts(timings, ["a", "b"], 1)).toEqual({ a: 2_000, c: 2_000 });
  expect(changeCosts(timings, ["a", "b", "b"], 2)).toEqual({ c: 2_000 });
  expect(changeCosts(new Map([["a", {}]]), [], 1)).toBeUndefined();
});

test.each([
  ["proofs of an hour", 1, 60_000, 3_600_000, 1],
  ["downloads nearly as long as the proofs", 1, 1_500, 2_000, 2],
  ["proofs of 100 ms", 1, 0, 100, 6],
  ["proofs that have become a little longer", 6, 0, 400, 6],
  ["proofs that have become much longer", 6, 0, 5_000, 1],
])("the prefetch depth adapts to %s", (_, before, fetchMs, proofMs, depth) => {
  expect(prefetchDepth(before, fetchMs, proofMs)).toBe(depth);
});

test.each([
  ["a witness that fits into a proof", 2_000, { ms: 530, per_slot: 2 }, 1],
  ["slow witnesses on many threads", 50, { ms: 530, per_slot: 16 }, 16],
  ["a slow witness command, which sets the pace", 1_000, { ms: 60_000, per_slot: 1 }, 2],
])("the prefetch depth allows for %s", (_, proofMs, witness, depth) => {
  expect(prefetchDepth(1, 0, proofMs, witness)).toBe(depth);
});

test("the prefetch depth stays at its maximum while the time of a witness varies", () => {
  let depth = 1;
  const depths = [110, 40, 60, 110, 20].map((ms) => {
    depth = prefetchDepth(depth, 0, 50, { ms, per_slot: 4 });
    return depth;
  });
  expect(depths).toEqual([8, 8, 8, 8, 8]);
});

test("machine faults are detected from the prover's output, never from the pool's own error message", () => {
  const output = "out of memory";
  expect(new ProverError("no-proof", "no proof of the circuit out-of-memory-v1").fault).toBe("task");
  for (const options of [{ output }, { cause: new Error(output) }, { cause: output }])
    expect(new ProverError("no-proof", "failed", options)).toMatchObject({
      fault: "machine",
      lacks: "memory",
    });
});

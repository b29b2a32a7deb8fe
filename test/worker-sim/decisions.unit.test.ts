/** The pool's decisions, one at a time. test/real-fleet has them in real pools. */
import { expect, test } from "vitest";
import { blame } from "../../worker-sim/failures/blame.ts";
import { changeCosts } from "../../worker-sim/commands/decisions.ts";
import {
  afterDirective,
  afterRefusal,
  leasesToPull,
  prefetchDepth,
  startsUnasked,
} from "../../worker-sim/pool/decisions.ts";
import { ProverError } from "../../worker-sim/failures/prover-error.ts";

test.each([
  "called `Result::unwrap()` on an `Err` value: AllocError",
  "malloc failed",
  "Error: malloc of size 8589934592 failed",
  "cudaMalloc(&points, bytes) failed",
  "failed to allocate 34359738368 bytes",
  "cudaErrorMemoryAllocation",
  "fatal error: runtime: out of memory",
])("stderr with %j is a machine's lack of memory", (stderr) => {
  expect(blame("exit-101", stderr)).toEqual({ cause: "machine", lacks: "memory", retryable: true });
});

test.each([
  "CUDA error: no CUDA-capable device is detected",
  "RuntimeError: No CUDA GPUs are available",
  "DriverError(CUDA_ERROR_NO_DEVICE)",
  "there is no CUDA device",
  "write: No space left on device",
])("stderr with %j is another fault of the machine", (stderr) => {
  expect(blame("exit-1", stderr)).toEqual({ cause: "machine", retryable: true });
});

test.each([
  "malloc(): corrupted top size",
  "malloc.c:2379: sysmalloc: Assertion `old_top' failed.",
  "using CUDA device 0\nconstraint 17 failed",
])("stderr with %j is the task's fault", (stderr) => {
  expect(blame("exit-1", stderr)).toEqual({ cause: "task", retryable: true });
});

test("exit code 65 is final whatever stderr says", () => {
  expect(blame("invalid-input", "malloc failed")).toEqual({ cause: "task", retryable: false });
});

test("only the cluster that granted a lease can say that it is unknown or lost", () => {
  expect([true, false].map((same) => afterRefusal("lease-unknown", same))).toEqual(["drop", "keep"]);
  expect([true, false].map((same) => afterDirective("lost", same))).toEqual(["stop", "go-on"]);
  expect([afterRefusal("lease-superseded", false), afterDirective("cancel", false)]).toEqual([
    "drop",
    "drop",
  ]);
});

test("a lease that the cluster may have taken away does not start unasked", () => {
  const fresh = { phases: true, held_ms: 10, reported_waiting: false };
  const changes = [{}, { held_ms: 1_000 }, { reported_waiting: true }, { held_ms: 1_000, phases: false }];
  expect(changes.map((change) => startsUnasked({ ...fresh, ...change }))).toEqual([true, false, false, true]);
});

test("a pull is limited by places, by the machine's room and by the length of a heartbeat", () => {
  const idle = { places: 4, placed: 0, held: 0, unstarted: 0, prefetch: 2, room: Infinity };
  const changes = [{}, { placed: 3 }, { room: 0 }, { room: 0, unstarted: 3 }, { held: 999 }];
  expect(changes.map((change) => leasesToPull({ ...idle, ...change }))).toEqual([4, 1, 2, 0, 1]);
});

test("a change costs what the first proof took longer, except for the circuit that will be loaded", () => {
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
])("prefetching is as deep as %s need", (_, before, fetch_ms, proof_ms, depth) => {
  expect(prefetchDepth(before, fetch_ms, proof_ms)).toBe(depth);
});

test("the prover's output can blame the machine, but the pool's own wording can't", () => {
  const output = "out of memory";
  expect(new ProverError("no-proof", "no proof of the circuit out-of-memory-v1").fault).toBe("task");
  for (const options of [{ output }, { cause: new Error(output) }, { cause: output }])
    expect(new ProverError("no-proof", "failed", options)).toMatchObject({
      fault: "machine",
      lacks: "memory",
    });
});

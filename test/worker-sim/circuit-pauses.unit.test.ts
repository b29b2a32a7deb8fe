import { expect, onTestFinished, test, vi } from "vitest";
import { CircuitPauses } from "../../worker-sim/pool/jobs/circuit-pauses.ts";

test("a circuit's pause doubles from a minute up to an hour, and isn't extended by reports during the pause", () => {
  vi.useFakeTimers({ toFake: ["performance"] });
  onTestFinished(() => void vi.useRealTimers());
  const pauses = new CircuitPauses();
  const paused = () => pauses.problemsOf([{ name: "stale" }, { name: "good" }]).map(({ circuit }) => circuit);
  for (const minutes of [1, 2, 4, 8, 16, 32, 60, 60]) {
    pauses.begin("stale", "another program");
    vi.advanceTimersByTime(minutes * 60_000 - 1);
    pauses.begin("stale", "another program");
    expect(paused()).toEqual(["stale"]);
    vi.advanceTimersByTime(1);
    expect(paused()).toEqual([]);
  }
});

test("after an accepted proof, the next pause lasts a minute again", () => {
  vi.useFakeTimers({ toFake: ["performance"] });
  onTestFinished(() => void vi.useRealTimers());
  const pauses = new CircuitPauses();
  for (const _ of [1, 2]) {
    pauses.begin("stale", "another version");
    expect(pauses.has("stale")).toBe(true);
    vi.advanceTimersByTime(60_000);
    expect(pauses.has("stale")).toBe(false);
    pauses.reset("stale");
  }
});

test("it takes wrong proofs for three tasks to blame a prover, with no accepted proof in between", () => {
  const pauses = new CircuitPauses();
  const blamed = (...tasks: readonly string[]) => tasks.filter((task) => pauses.countWrongProof("own", task));
  expect(blamed("a", "a", "a", "b", "b", "a")).toEqual([]);
  expect(pauses.countWrongProof("another", "x")).toBe(false);
  pauses.reset("own");
  expect(blamed("c", "d", "e", "f")).toEqual(["e", "f"]);
});

test("the same three tasks keep pausing a pool until it has proved the circuit, and never afterward", () => {
  const pauses = new CircuitPauses();
  const blamed = (...tasks: readonly string[]) => tasks.filter((task) => pauses.countWrongProof("own", task));
  expect(blamed("a", "b", "c", "a", "b", "c")).toEqual(["c", "a", "b", "c"]);
  pauses.reset("own");
  expect(blamed("a", "b", "c", "d", "e")).toEqual([]);
  expect(blamed("f", "d", "e", "f")).toEqual(["f"]);
});

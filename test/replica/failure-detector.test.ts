import { describe, expect, test } from "vitest";
import { FailureDetector } from "../../src/replica/membership/failure-detector.ts";

const DETECTION_MS = 3_000;

/** Builds the detector's input for a leader that last heard from its peers at the given times. */
function leading(now: number, ...heard: readonly number[]) {
  const peers = new Map(heard.map((at, nth) => [`peer-${nth}`, at]));
  return { now, leads: true, peers, leaderlessSince: undefined };
}

function leaderless(now: number, since: number | undefined) {
  return { now, leads: false, peers: new Map([["peer-0", 0]]), leaderlessSince: since };
}

describe("a partition", () => {
  test("is counted once for each peer that the leader has not heard from for the detection period", () => {
    const detector = new FailureDetector(DETECTION_MS);
    detector.update(leading(1_000, 1_000, 1_000));
    detector.update(leading(4_000, 1_000, 3_990));
    expect(detector.detected).toBe(0);
    for (const now of [4_001, 5_000, 60_000]) detector.update(leading(now, 1_000, now));
    expect(detector.detected).toBe(1);
    detector.update(leading(63_001, 1_000, 60_000));
    expect(detector.detected).toBe(2);
  });

  test("is counted again when a peer recovers and disappears again", () => {
    const detector = new FailureDetector(DETECTION_MS);
    detector.update(leading(0, 0));
    detector.update(leading(3_001, 0));
    detector.update(leading(4_000, 4_000));
    detector.update(leading(8_000, 4_000));
    expect(detector.detected).toBe(2);
  });

  test("is measured only from the time the replica became leader", () => {
    const detector = new FailureDetector(DETECTION_MS);
    detector.update(leaderless(50_000, undefined));
    detector.update(leading(50_000, 0, 10));
    detector.update(leading(52_900, 0, 52_900));
    expect(detector.detected).toBe(0);
    detector.update(leading(53_001, 0, 53_000));
    expect(detector.detected).toBe(1);
  });

  test("is counted once when a replica has no leader for the entire detection period", () => {
    const detector = new FailureDetector(DETECTION_MS);
    for (const now of [1_000, 4_000, 4_001, 9_000]) detector.update(leaderless(now, 1_000));
    expect(detector.detected).toBe(1);
    detector.update(leaderless(10_000, undefined));
    detector.update(leaderless(11_000, 10_500));
    expect(detector.detected).toBe(1);
    detector.update(leaderless(14_000, 10_500));
    expect(detector.detected).toBe(2);
  });

  test("is reported when it starts and when it heals, and losing leadership doesn't count as healing", () => {
    const detector = new FailureDetector(DETECTION_MS);
    expect(detector.update(leading(0, 0, 0))).toEqual([]);
    expect(detector.update(leading(3_001, 0, 0))).toEqual([
      { type: "detected", peer: "peer-0" },
      { type: "detected", peer: "peer-1" },
    ]);
    expect(detector.update(leading(3_100, 3_050, 0))).toEqual([{ type: "recovered", peer: "peer-0" }]);
    expect(detector.update(leaderless(3_200, 3_150))).toEqual([]);
    expect(detector.update(leaderless(6_200, 3_150))).toEqual([{ type: "detected" }]);
    expect(detector.update(leaderless(6_300, undefined))).toEqual([{ type: "recovered" }]);
    expect(detector.update(leading(6_400, 6_400, 0))).toEqual([]);
  });

  test("is not reported as recovered when the unreachable replica is removed", () => {
    const detector = new FailureDetector(DETECTION_MS);
    detector.update(leading(0, 0, 0));
    expect(detector.update(leading(3_001, 0, 3_000))).toHaveLength(1);
    const without = { ...leading(3_100), peers: new Map([["peer-1", 3_100]]) };
    expect(detector.update(without)).toEqual([]);
    expect(detector.update(leading(3_200, 3_200, 3_200))).toEqual([]);
  });
});

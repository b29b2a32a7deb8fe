import { expect, test } from "vitest";
import { stateOf } from "../../src/api/worker-state.ts";
import type { WorkerView } from "../../src/api/workers.ts";
import { countSlots, drawSlots, proverAt, totalOf } from "../../src/dashboard/model/slots.ts";

function prover(workerId: string, fields: Partial<WorkerView> = {}): WorkerView {
  return {
    worker_id: workerId,
    state: "active",
    draining: false,
    max_concurrent_tasks: 3,
    circuits: ["merkle"],
    labels: {},
    registered_at: "2027-01-31T12:00:00.000Z",
    granted: 0,
    completed: 0,
    failed: 0,
    leases: [],
    ...fields,
  };
}

const paused = { until: "2027-01-31T12:00:00.000Z", reason: "failures" };

test("prefetch capacity doesn't count as slots, and a worker without circuits has no free slots", () => {
  const prefetching = prover("a", { max_concurrent_tasks: 4, prefetch: 2, leases: ["a.1", "b.1", "c.1"] });
  expect(countSlots([prefetching, prover("b", { circuits: [] })])).toEqual({
    busy: 2,
    silent: 0,
    free: 0,
    off: 3,
  });
});

test("a worker's suspect state takes precedence over draining and paused", () => {
  expect(stateOf(prover("a", { state: "suspect", draining: true, paused }))).toBe("suspect");
  expect(stateOf(prover("a", { draining: true, paused }))).toBe("draining");
  expect(stateOf(prover("a", { paused }))).toBe("paused");
  expect(stateOf(prover("a"))).toBe("active");
});

test("each slot is counted once", () => {
  const provers = [
    prover("a", { leases: ["1"] }),
    prover("b", { leases: ["2", "3"], draining: true }),
    prover("c", { leases: ["4"], state: "suspect" }),
    // This worker restarted with fewer slots than it has tasks.
    prover("d", { leases: ["5", "6"], max_concurrent_tasks: 1 }),
  ];
  expect(countSlots(provers)).toEqual({ busy: 5, silent: 3, free: 2, off: 1 });
  expect(totalOf(countSlots(provers))).toBe(11);
});

/** Returns the coordinates of the squares in an SVG path. */
function squares(path: string): readonly string[] {
  let [x, y] = [0, 0];
  return [...path.matchAll(/([Mm])(\d+) (\d+)/g)].map(([, command, dx, dy]) => {
    if (command === "M") [x, y] = [0, 0];
    [x, y] = [x + Number(dx), y + Number(dy)];
    return `${x} ${y}`;
  });
}

test("cells fit the width without overlapping, and map back to their prover", () => {
  const WIDTH = 130;
  const drawing = drawSlots([prover("a", { leases: ["1"] }), prover("b"), prover("c")], WIDTH);
  expect(drawing.runs[0]).toEqual({ x: 0, y: 0, cells: 1, prover: "a" });
  const busy = squares(drawing.paths.busy);
  const free = squares(drawing.paths.free);
  expect([busy.length, free.length]).toEqual([1, 8]);
  expect(new Set([...busy, ...free]).size).toBe(9);
  const found = [...busy, ...free].map((square) => {
    const [x = 0, y = 0] = square.split(" ").map(Number);
    expect(x).toBeLessThan(WIDTH);
    return proverAt(drawing, x + 1, y + 1);
  });
  expect(found).toEqual(["a", "a", "a", "b", "b", "b", "c", "c", "c"]);
  expect(proverAt(drawing, 0, drawing.height + 1)).toBeUndefined();
});

test("a worker's slots wrap onto the next row", () => {
  const drawing = drawSlots([prover("a", { max_concurrent_tasks: 10 })], 100);
  expect(drawing.runs.map(({ y, cells }) => [y, cells])).toEqual([
    [0, 5],
    [19, 5],
  ]);
});

test("a million slots are drawn with a bounded number of cells", () => {
  const provers = Array.from({ length: 1_000 }, (_, i) => prover(`p${i}`, { max_concurrent_tasks: 1_000 }));
  const drawing = drawSlots(provers, 1_200);
  expect(drawing.slotsPerCell).toBe(100);
  expect(squares(drawing.paths.free)).toHaveLength(10_000);
});

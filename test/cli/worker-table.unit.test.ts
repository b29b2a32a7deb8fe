/** The worker table groups workers by machine, and all views agree on the slot count. */
import { expect, test } from "vitest";
import { workerTable } from "../../cli/cluster/worker-table.ts";
import { renderWorker } from "../../src/api/render.ts";
import { countSlots, totalOf } from "../../src/dashboard/model/slots.ts";
import { Machine } from "../state-machine/machine.ts";

function fleet(): Machine {
  const m = new Machine();
  const join = (workerId: string, slots: number, circuit: string, labels: Record<string, string>) => {
    const places = { max_concurrent_tasks: 2 * slots, prefetch: slots, capabilities: ["phases"] };
    m.apply({
      type: "register-worker",
      worker: { worker_id: workerId, boot_id: "boot-1", circuits: [circuit], labels, ...places },
    });
  };
  join("gpu-2", 4, "range", { pool_id: "gpu-2" });
  join("gpu-2-b", 1, "range", { pool_id: "gpu-2-b" });
  join("gpu-2.agg", 1, "merkle", { pool_id: "gpu-2" });
  join("gpu-2.blocks", 2, "blocks", { pool_id: "gpu-2", gpu_devices: "0,1" });
  for (const taskId of ["a", "b"]) m.submit({ task_id: taskId });
  m.grant("gpu-2.agg", 2);
  return m;
}

test("a pool's circuits and GPUs are grouped under one row, even if the token can't see labels", () => {
  const workers = fleet().coordinator.workers().map(renderWorker);
  const rows = (text: string) => text.split("\n").map((line) => line.split(/ {2,}/).slice(0, 4).join(" | "));
  expect(rows(workerTable(workers))).toEqual([
    "POOL | STATE | SLOTS | CIRCUITS",
    "gpu-2 | active | 1/7+1",
    "├ gpu-2 | active | 0/4 | range",
    "├ gpu-2.agg | active | 1/1+1 | merkle",
    "└ gpu-2.blocks | active | 0/2 | blocks on GPU 0,1",
    "gpu-2-b | active | 0/1 | range",
  ]);
  expect(rows(workerTable(workers.map((worker) => ({ ...worker, labels: {} }))))[1]).toBe(
    "gpu-2 | active | 1/7+1",
  );
});

test("the overview's slot count matches the worker list, and `capacity` still includes prefetch", () => {
  const { coordinator } = fleet();
  const slots = countSlots(coordinator.workers().map(renderWorker));
  expect([slots.busy, totalOf(slots)]).toEqual([1, 8]);
  expect(coordinator.counts.fleet).toEqual({ pools: 2, busy: 1, slots: 8 });
  expect(coordinator.counts.capacity).toMatchObject({ total: 16, used: 2 });
});

/** Tests which workers keep a `wasm-mismatch` from failing a task. */
import { expect, test } from "vitest";
import { DOWNLOAD_WAIT_MS } from "../../src/state-machine/queries/wasm-alternatives.ts";
import { MISMATCH_DEFERRED, UNCONFIRMED, WASM_ONLY } from "../../src/state-machine/rejections.ts";
import { CIRCUITS_MAX } from "../../src/state-machine/state/work-history.ts";
import { Machine } from "./machine.ts";

const OTHER = { worker_id: "other", boot_id: "boot-1" };

function fleet(changes = {}) {
  const machine = new Machine();
  const labels = { region: "eu" };
  const worker = { ...OTHER, max_concurrent_tasks: 1, circuits: ["merkle"], labels, ...changes };
  machine.apply({ type: "register-worker", worker });
  machine.register("reporter", { labels });
  machine.submit({ task_id: "a", requires: labels });
  function isDeferred() {
    const [leaseId = ""] = machine.grant("reporter", 1);
    const { coordinator } = machine;
    return coordinator.leases.hasWasmAlternative(coordinator.lease(leaseId) ?? expect.unreachable());
  }
  return { machine, isDeferred };
}

test.each([
  ["may have its own calculator", {}, [true, true]],
  ["needs the wasm too", { capabilities: [WASM_ONLY] }, [false, false]],
  ["lacks a required label", { labels: {} }, [false, false]],
  ["may still be downloading the circuit", { circuits: [] }, [true, false]],
  [
    "runs another circuit in the reporter's pool",
    { worker_id: "reporter.sp1", circuits: ["sp1"] },
    [false, false],
  ],
  [
    "has withdrawn the circuit",
    { circuits: [], problems: [{ circuit: "merkle", reason: "no GPU" }] },
    [true, true],
  ],
  ["has withdrawn all circuits", { circuits: [], problems: [{ reason: "disk full" }] }, [true, true]],
])(
  "whether a mismatch is deferred, at first and after an hour, for a worker that %s",
  (_, changes, expected) => {
    const later = fleet(changes);
    later.machine.pass(DOWNLOAD_WAIT_MS);
    expect([fleet(changes).isDeferred(), later.isDeferred()]).toEqual(expected);
  },
);

test.each([
  ["merkle", true],
  ["sp1", false],
])("an offline worker defers a mismatch only for its own circuits (%s)", (circuit, expected) => {
  const { machine, isDeferred } = fleet({ circuits: [circuit] });
  machine.apply({ type: "set-worker-state", ...OTHER, state: "dead" });
  expect(machine.coordinator.workerRecord("other")?.state).toBe("dead");
  expect(isDeferred()).toBe(expected);
});

test.each([
  ["no-proof", true],
  [UNCONFIRMED, false],
  [MISMATCH_DEFERRED, false],
])(
  "a worker that failed the task defers a mismatch unless it rejected the witness (%s)",
  (code, expected) => {
    const { machine, isDeferred } = fleet();
    const [leaseId = ""] = machine.grant("other", 1);
    const failure = { lease_id: leaseId, worker_id: "other", error_code: code, message: "", retryable: true };
    machine.apply({ type: "fail-lease", ...failure });
    expect(isDeferred()).toBe(expected);
  },
);

test("a worker's rejection no longer counts once it has restarted, possibly with a calculator", () => {
  const { machine, isDeferred } = fleet();
  const [leaseId = ""] = machine.grant("other", 1);
  const failure = { lease_id: leaseId, worker_id: "other", error_code: UNCONFIRMED, message: "" };
  machine.apply({ type: "fail-lease", ...failure, retryable: true });
  machine.register("other", { boot_id: "boot-2", labels: { region: "eu" } });
  expect(isDeferred()).toBe(true);
});

test.each([0, CIRCUITS_MAX])(
  "a removed worker's untimed proof defers a mismatch (%i busier circuits)",
  (busier) => {
    const { machine, isDeferred } = fleet({ capabilities: ["phases"] });
    const [leaseId = ""] = machine.grant("other", 1);
    const reports = [{ lease_id: leaseId, phase: "proving" as const, load_allowance_ms: 1_000 }];
    machine.apply({ type: "start-leases", lease_ids: [leaseId], reports });
    machine.complete(leaseId, "other");
    machine.apply({ type: "remove-worker", worker_id: "other" });
    expect(machine.coordinator.workerRecord("other")).toBeUndefined();
    expect(machine.coordinator.leases.running()("merkle").usual_ms).toBeUndefined();
    for (let nth = 0; nth < 3 * busier; nth++)
      machine.submit({ task_id: `busy-${nth}`, circuit: `busy-${nth % busier}` });
    machine.pass(48 * 3_600_000);
    machine.submit({ task_id: "b" });
    expect(isDeferred()).toBe(true);
  },
);

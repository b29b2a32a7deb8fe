/** Tests which workers keep a `wasm-mismatch` from failing a task. */
import { expect, test } from "vitest";
import { MISMATCH_DEFERRED, UNCONFIRMED, WASM_ONLY } from "../../src/state-machine/rejections.ts";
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
  ["may have its own calculator", {}, true],
  ["needs the wasm too", { capabilities: [WASM_ONLY] }, false],
  ["lacks a required label", { labels: {} }, false],
  ["proves only an unrelated circuit", { circuits: ["sp1"] }, false],
  ["offers no circuit", { circuits: [], problems: [{ reason: "disk full" }] }, false],
  ["has suspended the circuit", { circuits: [], problems: [{ circuit: "merkle", reason: "no GPU" }] }, true],
])("whether a mismatch is deferred for a worker that %s", (_, changes, expected) => {
  expect(fleet(changes).isDeferred()).toBe(expected);
});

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

/** Tests that the leader's work notifier spends no time on workers that have no free slot. */
import { expect, test, vi } from "vitest";
import { WORK, WorkNotifier } from "../../src/replica/leader/work-notifications.ts";
import { Machine } from "../state-machine/machine.ts";

test.each([
  ["was not notified", false],
  ["was notified while its grant was under way", true],
])("the notifier skips a fully occupied worker that %s, until it has a free slot", (_, isNotified) => {
  const machine = new Machine();
  const notifier = new WorkNotifier(() => undefined);
  const notify = () => notifier.notify(machine.coordinator, machine.time);
  const send = vi.fn();
  machine.register("w", { slots: 1 });
  for (const taskId of ["a", "b"]) machine.submit({ task_id: taskId });
  notifier.connected({ worker_id: "w", boot_id: "boot-1" }, { send, close: vi.fn() });
  notifier.pulled("w", { merkle: 0 });
  if (isNotified) notify();
  machine.apply({ type: "start-leases", lease_ids: machine.grant("w", 1) });
  notify();
  const looks = vi.spyOn(machine.coordinator, "workerRecord");
  notify();
  expect(looks).not.toHaveBeenCalled();
  machine.complete("a.1", "w");
  notifier.pulled("w");
  send.mockClear();
  notify();
  expect(send).toHaveBeenCalledWith(WORK);
});

/** `POST /api/v1/tasks/bulk` as the router sees it. */
import { expect, it, onTestFinished, vi } from "vitest";
import { answer } from "./answer.ts";
import { fakeGroup, NAMES } from "./fake-group.ts";

it("other events get a turn between pages and between entries, also when the leader answers at once", async () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date"] });
  onTestFinished(() => void vi.useRealTimers());
  const ids = Array.from({ length: 1_000 }, (_, at) => `t${at}`);
  const changed = { type: "applied", index: 2, outcome: { type: "tasks-changed", changed: 500, skipped: 0 } };
  const answers = [
    { type: "answer", applied_index: 1, result: { items: ids.slice(0, 500), next_cursor: "c" } },
    { type: "answer", applied_index: 1, result: { items: ids.slice(500) } },
    changed,
    changed,
  ];
  const fake = fakeGroup();
  for (const name of NAMES) {
    fake.behave(name, async () => answers.shift() ?? {});
    fake.observed(name, { term: 1, leader: NAMES[0], leads: name === NAMES[0], ready: name === NAMES[0] });
  }
  const body = JSON.stringify({ action: "cancel", filter: { tag: "a" } });
  const headers = { "content-type": "application/json" };
  const done = answer(fake, "/api/v1/tasks/bulk", { method: "POST", headers, body });
  for (const calls of [1, 3, 4]) {
    await new Promise((resolve) => setImmediate(resolve));
    expect(fake.calls).toHaveLength(calls);
    vi.advanceTimersByTime(1);
  }
  expect((await done).body).toMatchObject({ matched: 1_000, changed: 1_000 });
});

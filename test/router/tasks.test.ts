/** Tests how the router handles long polls of `GET /api/v1/tasks/{id}?wait=`, and failed lookups. */
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import type { Read } from "../../src/protocol/rpc.ts";
import { type Behavior, fakeGroup, NAMES, notLeader, timed } from "./fake-group.ts";
import { sendRequest } from "./send-request.ts";

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date"] });
});
afterEach(() => {
  vi.useRealTimers();
});

const TASK = "0193a5b0-7d2c-7000-8000-0123456789ab";

function taskThat(status: string) {
  const result = { task_id: TASK, status, circuit_type: "c", created_at: 0, history: [], public_inputs: [] };
  return { type: "answer", applied_index: 1, result };
}

/**
 * Scripts a replica that holds a long poll until the task completes, `endsMs` from now, or until the poll
 * times out.
 */
function holding(endsMs: number): Behavior {
  const endsAt = Date.now() + endsMs;
  return async ({ body }) => {
    const { wait_ms = 0 } = body as Read;
    await new Promise((resolve) => setTimeout(resolve, Math.min(wait_ms, Math.max(0, endsAt - Date.now()))));
    return taskThat(Date.now() >= endsAt ? "completed" : "pending");
  };
}

let groups = 0;
const get = (fake: ReturnType<typeof fakeGroup>, wait: number) =>
  timed(sendRequest(fake, `/api/v1/tasks/${TASK}?wait=${wait}`, {}, { CLUSTER_ID: `waiting-${++groups}` }));

it("a long poll costs only two reads at the leader", async () => {
  const fake = fakeGroup();
  for (const name of NAMES) {
    fake.behave(name, holding(20_000));
    fake.observed(name, { term: 1, leader: NAMES[0], leads: name === NAMES[0], ready: name === NAMES[0] });
  }
  const { result, ms } = await get(fake, 25);
  expect(result.body).toMatchObject({ status: "completed" });
  expect(ms).toBeLessThan(20_100);
  expect(fake.calls).toHaveLength(2);
});

it("a long poll moves to another replica if the first replica loses its leader", async () => {
  const fake = fakeGroup();
  const hold = holding(10_000);
  fake.behave(NAMES[0], async (call) => {
    if ((call.body as Read).wait_ms === 0) return hold(call);
    await new Promise((resolve) => setTimeout(resolve, 3_000));
    return notLeader();
  });
  for (const name of NAMES.slice(1)) fake.behave(name, hold);
  const { result, ms } = await get(fake, 25);
  expect(result.body).toMatchObject({ status: "completed" });
  expect(ms).toBeLessThan(10_200);
  const waits = fake.calls.map(({ body }) => (body as Read).wait_ms ?? 0);
  expect(waits.at(-1)).toBeGreaterThan(21_000);
  expect(waits.at(-1)).toBeLessThan(22_000);
});

it.for([
  ["fails", { type: "unavailable", code: "overloaded", detail: "busy", retry_after_ms: 500 }, "overloaded"],
  ["finds no circuit", { type: "answer", applied_index: 1, result: null }, "not-available"],
  ["finds a deleted key", { type: "answer", applied_index: 1, result: { name: "own" } }, "not-available"],
] as const)(
  "a verifying key is reported as missing only if it is: the lookup %s",
  async ([, lookup, code]) => {
    const fake = fakeGroup();
    const task = taskThat("completed");
    const proved = { ...task, result: { ...task.result, circuit: "own", proof: {} } };
    for (const name of NAMES) {
      fake.behave(name, ({ body }) => ((body as Read).query.type === "circuit" ? lookup : proved));
      fake.observed(name, { term: 1, leader: NAMES[0], leads: name === NAMES[0], ready: name === NAMES[0] });
    }
    const path = `/api/v1/tasks/${TASK}/proof?file=verification_key`;
    const { result } = await timed(sendRequest(fake, path, {}, { CLUSTER_ID: `key-${++groups}` }));
    expect(result.body).toMatchObject({ code });
  },
);

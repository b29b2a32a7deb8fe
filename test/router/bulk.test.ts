/**
 * Tests `POST /api/v1/tasks/bulk` and the CLI and dashboard loops that call it. A fake leader and clock allow
 * task histories of any length.
 */
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { changeAll } from "../../cli/tasks/change-all.ts";
import type { BulkDone, BulkRequest } from "../../src/api/tasks.ts";
import { type Client, ClientError } from "../../src/client/index.ts";
import { responsesTo } from "../../src/dashboard/model/tasks/bulk.ts";
import { BulkPace } from "../../src/router/routes/bulk-pace.ts";
import { fakeGroup, NAMES } from "./fake-group.ts";
import { sendRequest } from "./send-request.ts";

beforeEach(() => void vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date"] }));
afterEach(() => void vi.useRealTimers());

const PAGE = 1_000;
const CANCEL = { action: "cancel", filter: { tag: "a" } } as const;

interface Call {
  readonly query?: {
    readonly type: string;
    readonly action?: string;
    readonly cursor?: string;
    readonly limit: number;
    readonly task_ids: readonly string[];
  };
  readonly command?: { readonly task_ids: readonly string[] };
}

/**
 * Fakes a leader with `length` tasks, of which every `step`th matches the filter. Each page read and each
 * write takes `callMs`.
 *
 * @param leftovers Responds to the search for tasks that `action` leaves behind. By default, there are none.
 */
function history(
  length: number,
  step: number,
  callMs: number,
  {
    action = "cancel",
    unchangeable = new Set<string>(),
    leftovers = (): object => ({ type: "answer", result: { items: [] } }),
    dependents = (): object => ({ found: [], rest: [] }),
  } = {},
) {
  const left = new Set(Array.from({ length: length / step }, (_, at) => String(at * step)));
  const fake = fakeGroup();
  const respond = ({ query, command }: Call): object => {
    if (query === undefined) {
      const { task_ids = [] } = command ?? {};
      const changed = task_ids.filter((taskId) => !unchangeable.has(taskId) && left.delete(taskId)).length;
      return {
        type: "applied",
        outcome: { type: "tasks-changed", changed, skipped: task_ids.length - changed },
      };
    }
    if (query.type === "dependents") return { type: "answer", result: dependents() };
    if (query.type === "effects") {
      const none = { skipped: [], delayed: [], ancestors: [], descendants: [] };
      return { type: "answer", result: { examined: query.task_ids.length, truncated: false, ...none } };
    }
    if (query.action !== action) return leftovers();
    const items: string[] = [];
    let at = Number(query.cursor ?? length);
    for (const end = Math.max(0, at - PAGE); at > end && items.length < query.limit;)
      if (left.has(String(--at))) items.push(String(at));
    return { type: "answer", result: { items, ...(at > 0 && { next_cursor: String(at) }) } };
  };
  for (const name of NAMES) {
    fake.behave(name, ({ body }) => {
      vi.setSystemTime(Date.now() + callMs);
      return respond(body as Call);
    });
    fake.observed(name, { term: 1, leader: NAMES[0], leads: name === NAMES[0], ready: name === NAMES[0] });
  }
  const send = (request: BulkRequest) =>
    sendRequest(fake, "/api/v1/tasks/bulk", { method: "POST", body: JSON.stringify(request) });
  const bulk = async (request: BulkRequest): Promise<BulkDone> => {
    const began = Date.now();
    let settled = false;
    const sent = send(request).finally(() => {
      settled = true;
    });
    while (!settled) await vi.advanceTimersByTimeAsync(20);
    const { status, body } = await sent;
    expect(Date.now() - began).toBeLessThan(25_000);
    if (status === 200) return body as BulkDone;
    const { code, detail } = body as { code: ClientError["code"]; detail: string };
    throw new ClientError({ code, status, message: detail, retryable: false });
  };
  const all = (request: BulkRequest) => changeAll({ tasks: { bulk } } as Client, request, () => {});
  return { fake, left, send, bulk, all };
}

it("yields to the event loop between pages and between writes, even if the leader responds immediately", async () => {
  const { fake, send } = history(2_000, 100, 0);
  const done = send(CANCEL);
  for (const calls of [1, 4, 6]) {
    await new Promise((resolve) => setImmediate(resolve));
    expect(fake.calls).toHaveLength(calls);
    vi.advanceTimersByTime(1);
  }
  expect((await done).body).toMatchObject({ matched: 20, changed: 20, remaining: 0 });
});

it("each request changes at most 10,000 tasks, and returns a cursor that resumes without recounting", async () => {
  const { bulk, left } = history(23_000, 1, 1);
  const first = await bulk(CANCEL);
  expect(first).toMatchObject({ matched: 23_000, changed: 10_000, remaining: 13_000, next_cursor: "13000" });
  const part = { ...CANCEL, cursor: "13000" };
  await expect(bulk({ ...part, expected_count: 9_999 })).rejects.toMatchObject({ code: "count-mismatch" });
  const second = await bulk({ ...part, expected_count: 13_000 });
  expect(second).toMatchObject({ matched: 10_000, changed: 10_000, remaining: 0, next_cursor: "3000" });
  expect(await bulk({ ...CANCEL, cursor: "3000" })).not.toHaveProperty("next_cursor");
  expect(left.size).toBe(0);
});

it("the CLI counts the tasks that each of its requests has skipped", async () => {
  const { all } = history(23_000, 1, 1, { unchangeable: new Set(["22000", "5", "6"]) });
  expect(await all(CANCEL)).toMatchObject({
    matched: 23_000,
    changed: 22_997,
    skipped: 3,
    warnings: [
      expect.stringContaining("1 task was skipped"),
      expect.stringContaining("2 tasks were skipped"),
    ],
  });
});

it("returns 413 if there are too many tasks to count in time, and the CLI falls back to chunks", async () => {
  const { bulk, all, left } = history(100_000, 5_000, 300);
  await expect(bulk(CANCEL)).rejects.toMatchObject({
    status: 413,
    message: expect.stringContaining("cursor"),
  });
  expect(await all({ ...CANCEL, dry_run: true })).toMatchObject({ matched: 20, changed: 0, remaining: 20 });
  await expect(all({ ...CANCEL, expected_count: 21 })).rejects.toThrow("matches 20 tasks, not 21");
  expect(left.size).toBe(20);
  const done = await all({ ...CANCEL, expected_count: 20 });
  expect([done, left.size]).toMatchObject([{ dry_run: false, matched: 20, changed: 20, remaining: 0 }, 0]);
});

it("the dashboard counts and changes the tasks of a long history in chunks, and can stop between them", async () => {
  const { bulk, left } = history(100_000, 5_000, 300);
  const parts = (request: BulkRequest) => responsesTo({ bulk } as Client["tasks"], request);
  const total = async (request: BulkRequest, field: "matched" | "changed") =>
    (await Array.fromAsync(parts(request))).reduce((sum, part) => sum + part[field], 0);
  expect([await total({ ...CANCEL, dry_run: true }, "matched"), left.size]).toEqual([20, 20]);
  expect([(await parts(CANCEL).next()).value, left.size]).toMatchObject([{ changed: 1 }, 19]);
  expect([await total(CANCEL, "changed"), left.size]).toEqual([19, 0]);
});

it("batches grow if replica latency is too high for small ones to finish in time", async () => {
  expect(await history(10_000, 1, 200).bulk(CANCEL)).toMatchObject({ changed: 10_000, remaining: 0 });
});

it("expensive batches are sized to take at most three times as long as a normal write, with pauses between them", () => {
  const pace = new BulkPace();
  const times = Array.from({ length: 50 }, () => {
    const ms = 5 + pace.tasks / 2;
    pace.took(ms);
    return ms;
  });
  expect(Math.max(...times)).toBeLessThanOrEqual(30);
  expect([pace.tasks, pace.pause_ms]).toEqual([35, 12.5]);
});

it("with slow writes, a request returns in time with the remaining count, and the CLI finishes the rest", async () => {
  const { bulk, all, left } = history(9_000, 1, 1_000);
  const { changed, remaining, next_cursor } = await bulk(CANCEL);
  expect([changed > 0, remaining, next_cursor]).toEqual([true, left.size, "start"]);
  const done = await all({ ...CANCEL, expected_count: remaining });
  expect([done, left.size]).toMatchObject([{ changed: remaining, remaining: 0 }, 0]);
});

it("the search for parent-failed tasks gives up on a long history, and reports a lower bound", async () => {
  let pages = 0;
  const leftovers = (): object => {
    const items = [`task-${++pages}`];
    return { type: "answer", result: { items, parent_failed: items, next_cursor: "e1" } };
  };
  const { warnings, ...done } = await history(1_000, 100, 100, { leftovers }).bulk(CANCEL);
  expect(done).toMatchObject({ matched: 10, changed: 10, skipped: 0, remaining: 0 });
  expect(pages).toBeLessThanOrEqual(10);
  expect(warnings).toEqual([expect.stringMatching(`^at least ${pages} matching tasks already failed`)]);
});

describe("if the clock stands still, a limit on reads ends", () => {
  beforeEach(() => void vi.spyOn(Date, "now").mockReturnValue(Date.now()));
  afterEach(() => void vi.restoreAllMocks());

  it("the search for matches", async () => {
    const { bulk } = history(4_000_000, 4_000_000, 0);
    await expect(bulk(CANCEL)).rejects.toMatchObject({ status: 413 });
    expect(await bulk({ ...CANCEL, cursor: "start" })).toMatchObject({ matched: 0, next_cursor: "3600000" });
  });

  it("the searches for leftovers and dependents", async () => {
    let [pages, reads] = [0, 0];
    const leftovers = (): object => ({
      type: "answer",
      result: { items: [], parent_failed: [`task-${++pages}`], next_cursor: "e1" },
    });
    const dependents = (): object => ({
      found: [`child-${++reads}`],
      rest: reads < 1_000 ? [{ task_id: "0", position: reads }] : [],
    });
    const { warnings } = await history(1_000, 100, 0, { leftovers, dependents }).bulk(CANCEL);
    expect(warnings?.toSorted()).toEqual([
      expect.stringMatching("^at least 200 matching tasks"),
      expect.stringMatching("^at least 400 tasks"),
    ]);
  });
});

it.each([
  ["cancel", undefined],
  ["delete", [expect.stringContaining("couldn't check whether any matching tasks are still open")]],
] as const)("%s succeeds even if the search for leftover tasks fails", async (action, expected) => {
  const leftovers = (): object => {
    throw new Error("the replica is overloaded");
  };
  const { warnings, ...done } = await history(1_000, 100, 1, { action, leftovers }).bulk({
    ...CANCEL,
    action,
  });
  expect(done).toMatchObject({ matched: 10, changed: 10, skipped: 0, remaining: 0 });
  expect(warnings).toEqual(expected);
});

it("the CLI's result keeps a warning that only the first chunk returned", async () => {
  const result = { items: ["child"], parent_failed: ["child"] };
  const { all } = history(100_000, 5_000, 300, { leftovers: () => ({ type: "answer", result }) });
  for (const dryRun of [true, false])
    expect((await all({ ...CANCEL, dry_run: dryRun })).warnings).toEqual([
      expect.stringContaining("parent-failed"),
    ]);
});

it("rejects a malformed cursor", async () => {
  const { bulk } = history(0, 1, 0);
  await expect(bulk({ ...CANCEL, cursor: "next" })).rejects.toMatchObject({ status: 400 });
});

it("a retry of chosen tasks spares one that somebody cancels between its batches", async () => {
  const taskIds = Array.from({ length: 25 }, () => crypto.randomUUID()).sort();
  const retried: string[] = [];
  const { fake, bulk } = history(0, 1, 0);
  const respond = ({ query, command }: Call): object => {
    if (query === undefined) {
      const { task_ids = [] } = command ?? {};
      retried.push(...task_ids);
      return { type: "applied", outcome: { type: "tasks-changed", changed: task_ids.length, skipped: 0 } };
    }
    const ended = query.task_ids.map((taskId) => ({
      task_id: taskId,
      status: retried.length > 0 && taskId === taskIds.at(-1) ? "cancelled" : "failed",
    }));
    return { type: "answer", result: { ended, not_found: [], more: false } };
  };
  for (const name of NAMES) fake.behave(name, ({ body }) => respond(body as Call));
  const tasks = taskIds.map((taskId) => ({ task_id: taskId, status: "failed" as const }));
  expect(await bulk({ action: "retry", filter: { tasks } })).toMatchObject({
    changed: 24,
    skipped: 1,
    warnings: ["1 task was skipped, because its status has changed"],
  });
  expect(retried).toEqual(taskIds.slice(0, -1));
});

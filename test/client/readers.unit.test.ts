/** Uses fake timers to test how readers of events and operations handle outages and report gaps. */
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import {
  type CallOptions,
  type Client,
  ClientError,
  type ClientOptions,
  createClient,
  type OperationGap,
} from "../../src/client/index.ts";
import { withoutRepeats } from "../../src/client/warnings.ts";

const MINUTE = 60_000;

beforeEach(() => void vi.useFakeTimers({ now: 0 }));
afterEach(() => void vi.useRealTimers());

type Reply = () => Response;

const problem = (status: number, code: string): Reply => {
  return () => Response.json({ code, retryable: false }, { status });
};
const compacted = problem(410, "events-compacted");
const down: Reply = () => {
  throw new TypeError("fetch failed");
};
const stream = (...texts: readonly string[]): Reply => {
  return () => new Response(texts.join(""), { headers: { "content-type": "text/event-stream" } });
};
const page = (head: number, body: object): Reply => {
  return () => Response.json({ items: [], ...body }, { headers: { "x-raft-applied-index": String(head) } });
};
/** Fails until the given time, and then replies. */
const downUntil = (time: number, reply: Reply): Reply => {
  return () => (Date.now() < time ? down() : reply());
};

const expired = (index: number) => ({ operation_id: "o", type: "note", log_index: index, term: 1 });
const whole = (index: number) => ({ ...expired(index), payload: null });
const commit = (body: { readonly log_index: number; readonly ttl_ms?: number }): string =>
  `id: ${body.log_index}.0\ndata: ${JSON.stringify({ System: { "operation.committed": body } })}\n\n`;

/** Creates a client whose nth request gets the nth reply. The last reply repeats. */
function scripted(replies: readonly Reply[], options: ClientOptions = {}) {
  const warnings: string[] = [];
  let requests = 0;
  const client = createClient({
    url: "http://localhost",
    fetch: async () => (replies[Math.min(requests++, replies.length - 1)] ?? down)(),
    onWarning: (warning) => warnings.push(warning),
    ...options,
  });
  return { client, warnings, requests: () => requests };
}

/** Lets ten minutes pass, and returns the call's error code, `resolved` or `pending`. */
async function outcomeOf(call: Promise<unknown>): Promise<unknown> {
  let outcome: unknown = "pending";
  call.then(
    () => (outcome = "resolved"),
    (error: ClientError) => (outcome = error.code),
  );
  await vi.advanceTimersByTimeAsync(10 * MINUTE);
  return outcome;
}

describe.each([
  ["events.stream", (client: Client, options?: CallOptions) => client.events.stream(options).next()],
  [
    "operations.committed",
    (client: Client, options?: CallOptions) => client.operations.committed({ after: 0, ...options }).next(),
  ],
])("%s", (_, read) => {
  const recovers = downUntil(9 * MINUTE, stream(commit(whole(1))));
  const noLeader = stream('event: end\ndata: {"code":"no-leader"}\n\n');

  test("waits through an outage once it has had a response", async () => {
    expect(await outcomeOf(read(scripted([stream(), recovers]).client))).toBe("resolved");
  });

  test("warns once of each outage that lasts 15 seconds, even if onWarning throws", async () => {
    const warn = vi.fn((_: string) => expect.unreachable());
    const noBackend: Reply = () => new Response("no backend", { status: 404 });
    const outages = [
      [1, 13_000],
      [MINUTE, 3 * MINUTE],
      [4 * MINUTE, 6 * MINUTE],
    ] as const;
    const reply: Reply = () => {
      if (outages.some(([from, to]) => from <= Date.now() && Date.now() < to)) return noBackend();
      return Date.now() < 7 * MINUTE ? stream()() : stream(commit(whole(1)))();
    };
    const { client } = scripted([reply], { onWarning: withoutRepeats(warn) });
    expect(await outcomeOf(read(client))).toBe("resolved");
    expect(warn.mock.calls).toEqual([
      [expect.stringMatching(/since 1970-01-01T00:01:0.*HTTP 404.*no backend/)],
      [expect.stringMatching(/since 1970-01-01T00:04:0/)],
    ]);
  });

  test("gives up if it has never had a response", async () => {
    expect(await outcomeOf(read(scripted([recovers]).client))).toBe("unreachable");
  });

  test.each([
    ["the call", {}, { retry_for_ms: MINUTE }],
    ["the client", { retry_for_ms: MINUTE }, {}],
  ])("gives up if %s sets retry_for_ms", async (_, client, call) => {
    expect(await outcomeOf(read(scripted([stream(), recovers], client).client, call))).toBe("unreachable");
  });

  test("obeys only the call's retry_for_ms after no-leader", async () => {
    const limit = { retry_for_ms: MINUTE };
    const reads = [
      read(scripted([noLeader, recovers], limit).client),
      read(scripted([noLeader, recovers]).client, limit),
    ];
    const outcomes = Promise.allSettled(reads);
    await vi.advanceTimersByTimeAsync(10 * MINUTE);
    expect(await outcomes).toMatchObject([{ status: "fulfilled" }, { status: "rejected" }]);
  });

  test("ends if its token is rejected after an outage", async () => {
    const { client } = scripted([stream(), downUntil(MINUTE, problem(401, "unauthorized"))]);
    expect(await outcomeOf(read(client))).toBe("unauthorized");
  });
});

describe("a consumer of operations", () => {
  test("waits through an outage while it catches up from the list", async () => {
    const { client } = scripted([compacted, downUntil(9 * MINUTE, page(5, { items: [whole(5)] }))]);
    expect(await outcomeOf(client.operations.committed({ after: 0 }).next())).toBe("resolved");
  });

  test("gets an expired operation only after onGap has finished", async () => {
    const { client, warnings } = scripted([stream(commit({ ...expired(7), ttl_ms: 3_000 }))]);
    const heard: unknown[] = [];
    const onGap = async (gap: OperationGap) => {
      await new Promise((resolve) => setTimeout(resolve, MINUTE));
      heard.push(gap);
    };
    const handler = (operation: unknown) => Promise.reject(heard.push(operation));
    await outcomeOf(client.operations.handle(handler, { after: 5, onGap }));
    expect(heard).toStrictEqual([
      { reason: "removed", after: 5, through: 7, ttl_ms: 3_000 },
      { ...expired(7), expired: true },
    ]);
    expect(warnings).toEqual([]);
  });

  test("stops if onGap throws, even with an error that the reader would handle itself", async () => {
    const { client } = scripted([stream(commit(expired(7))), page(9, { items: [whole(9)] })]);
    const error = new ClientError({ code: "events-compacted", status: 410, message: "", retryable: false });
    const reading = client.operations.committed({ after: 5, onGap: () => Promise.reject(error) });
    expect(await outcomeOf(reading.next())).toBe("events-compacted");
  });

  test("hears of a gap once although later pages repeat it, and still gets the survivors in it", async () => {
    const gap = (after: number, through: number) => ({ reason: "removed", after, through, ttl_ms: 1_000 });
    const { client } = scripted([
      compacted,
      page(30, { gaps: [gap(0, 20)], items: [whole(5)], next_cursor: "5" }),
      page(30, { gaps: [gap(5, 20)], next_cursor: "10" }),
      page(30, { gaps: [gap(10, 25)], items: [whole(15)] }),
    ]);
    const heard: unknown[] = [];
    for await (const { log_index } of client.operations.committed({ after: 0, onGap: (g) => heard.push(g) }))
      if (heard.push(log_index) >= 4) break;
    expect(heard).toEqual([gap(0, 20), 5, gap(10, 25), 15]);
  });

  test.each([
    ["skips what was removed from the log that it found at 0", 0, "resolved", 7],
    ["throws if a later operation was removed", 0, "events-compacted", 6],
    ["throws if it resumed from a position", 5, "events-compacted", 7],
  ])("without onGap, %s", async (_, after, outcome, head) => {
    const headers = { "content-type": "text/event-stream", "x-raft-applied-index": String(head) };
    const { client, warnings } = scripted([() => new Response(commit(expired(7)), { headers })]);
    expect(await outcomeOf(client.operations.committed({ after }).next())).toBe(outcome);
    expect(warnings).toEqual([]);
  });

  test("without onGap, throws after a restore, even at 0", async () => {
    const gaps = [{ reason: "restored", after: 0, through: 20 }];
    const { client } = scripted([compacted, page(30, { gaps, items: [whole(5)] })]);
    await expect(client.operations.committed({ after: 0 }).next()).rejects.toThrow("was restored");
  });

  const ahead = { reason: "ahead", after: 10, through: 510 };
  test("beyond the end of the log, is told once and polls slowly", async () => {
    const list: Reply = () =>
      (Date.now() < 9 * MINUTE ? page(10, { gaps: [ahead] }) : page(600, { items: [whole(511)] }))();
    const { client, requests } = scripted([compacted, list]);
    const gaps: OperationGap[] = [];
    const reading = client.operations.committed({ after: 510, onGap: (gap) => gaps.push(gap) });
    expect(await outcomeOf(reading.next())).toBe("resolved");
    expect(gaps).toEqual([ahead]);
    expect(requests()).toBeLessThanOrEqual(2 + 9 * 12);
  });

  test("makes a single request while the cluster is idle", async () => {
    const heartbeats = new ReadableStream<Uint8Array>({
      start: (body) => void setInterval(() => body.enqueue(Buffer.from(": heartbeat\n\n")), 3_000),
    });
    const idle = () => new Response(heartbeats, { headers: { "content-type": "text/event-stream" } });
    const { client, requests } = scripted([idle]);
    expect(await outcomeOf(client.operations.committed({ after: 5 }).next())).toBe("pending");
    expect(requests()).toBe(1);
  });
});

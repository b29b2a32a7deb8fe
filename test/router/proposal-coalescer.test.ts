/**
 * Tests batching the proposals of several requests into one call, using a scripted leader and a fake clock.
 */
import { afterEach, beforeEach, describe, expect, it, test, vi } from "vitest";
import { encode } from "../../src/protocol/json-text.ts";
import type { Propose } from "../../src/protocol/rpc.ts";
import { ProposalCoalescer } from "../../src/router/cluster-client/proposal-coalescer.ts";
import type { Transport } from "../../src/router/cluster-client/transport.ts";
import { overloadedError } from "../support/production-rules.ts";
import { applied } from "./fake-group.ts";

beforeEach(() => void vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date"] }));
afterEach(() => void vi.useRealTimers());

interface Call {
  readonly path: string;
  readonly ids: readonly string[];
  /** Responds with success to every proposal, using its numeric ID as the log index. */
  answer(): void;
  answerWith(response: object): void;
  fail(error?: Error): void;
}

const turn = () => new Promise((resolve) => setImmediate(resolve));

function leader() {
  const calls: Call[] = [];
  /** The promises that each request has passed to `waitUntil`, by proposal ID. */
  const kept = new Map<number, Promise<unknown>[]>();
  const shared = new ProposalCoalescer();
  const transport = {
    ask(_replica: string, path: string, text: string) {
      const body = JSON.parse(text) as Propose | { readonly proposals: readonly Propose[] };
      const proposals = "proposals" in body ? body.proposals : [body];
      const ids = proposals.map(({ command }) => command.id);
      const { promise, resolve, reject } = Promise.withResolvers<string>();
      const responses = ids.map((id) => applied(Number(id)));
      const all = "proposals" in body ? { type: "answers", answers: responses } : responses[0];
      calls.push({
        path,
        ids,
        answer: () => resolve(JSON.stringify(all)),
        answerWith: (response) => resolve(JSON.stringify(response)),
        fail: (error = new Error("the stub is broken")) => reject(error),
      });
      return promise;
    },
  } as unknown as Transport;
  const propose = (id: number, { wait_ms = 0, client, characters = 0 }: Options = {}) => {
    const workerId = "w".repeat(characters + 1);
    const command = { v: 1, id: String(id), type: "remove-worker", worker_id: workerId } as const;
    const proposal = { request: encode<Propose>({ command }), wait_ms, client };
    const own: Promise<unknown>[] = [];
    kept.set(id, own);
    const waitUntil = (promise: Promise<unknown>) => void own.push(promise);
    return shared.propose("coordinator-1", proposal, { transport, options: { request_id: "r" }, waitUntil });
  };
  return { calls, kept, propose };
}

interface Options {
  readonly wait_ms?: number;
  readonly client?: AbortSignal;
  readonly characters?: number;
}

describe("a proposal", () => {
  it("is sent immediately if no call is in flight", async () => {
    const { calls, propose } = leader();
    const response = propose(1);
    expect(calls).toMatchObject([{ path: "/propose", ids: ["1"] }]);
    calls[0]?.answer();
    expect(await response).toMatchObject({ index: 1 });
  });

  it("waits for the call in flight, and is then batched with the other queued proposals", async () => {
    const { calls, propose } = leader();
    const responses = [1, 2, 3, 4].map((id) => propose(id));
    expect(calls).toHaveLength(1);
    calls[0]?.answer();
    await turn();
    expect(calls[1]).toMatchObject({ path: "/proposals", ids: ["2", "3", "4"] });
    calls[1]?.answer();
    expect(await Promise.all(responses)).toMatchObject([
      { index: 1 },
      { index: 2 },
      { index: 3 },
      { index: 4 },
    ]);
  });

  it("waits at most 5 ms for a slow call, even if no other request arrives", async () => {
    const { calls, propose } = leader();
    void propose(1);
    void propose(2);
    void propose(3);
    await vi.advanceTimersByTimeAsync(4);
    expect(calls).toHaveLength(1);
    await vi.advanceTimersByTimeAsync(1);
    expect(calls[1]?.ids).toEqual(["2", "3"]);
    await vi.advanceTimersByTimeAsync(5);
    void propose(4);
    expect(calls[2]?.ids).toEqual(["4"]);
  });

  it("succeeds even if another proposal in its batch is rejected", async () => {
    const { calls, propose } = leader();
    void propose(1);
    const responses = [propose(2), propose(3)];
    calls[0]?.answer();
    await turn();
    const refused = { type: "unavailable", code: "too-large", detail: "", retry_after_ms: 0 };
    calls[1]?.answerWith({ type: "answers", answers: [refused, applied(3)] });
    expect(await Promise.all(responses)).toMatchObject([refused, { index: 3 }]);
  });

  it("gets a not-leader response if its batch does", async () => {
    const { calls, propose } = leader();
    void propose(1);
    const responses = [propose(2), propose(3)];
    calls[0]?.answer();
    await turn();
    const notLeader = { type: "not-leader", term: 2 };
    calls[1]?.answerWith(notLeader);
    expect(await Promise.all(responses)).toEqual([notLeader, notLeader]);
  });

  it("is batched only with proposals that have the same wait_ms", async () => {
    const { calls, propose } = leader();
    void propose(1);
    void propose(2);
    void propose(3, { wait_ms: 1_000 });
    expect(calls.map(({ ids }) => ids)).toEqual([["1"], ["3"]]);
  });
});

test("keeps queues for only the last 100 wait_ms values, and still sends an evicted queue's proposals", async () => {
  const { calls, propose } = leader();
  void propose(1);
  const waiting = propose(2);
  for (let waitMs = 1; waitMs <= 100; waitMs++) void propose(2 + waitMs, { wait_ms: waitMs });
  void propose(200);
  expect(calls.at(-1)?.ids).toEqual(["200"]);
  calls[0]?.answer();
  await turn();
  expect(calls.at(-1)?.ids).toEqual(["2"]);
  calls.at(-1)?.answer();
  expect(await waiting).toMatchObject({ index: 2 });
});

describe("batched calls", () => {
  it("a batch is limited to 501 proposals and a million characters", async () => {
    const { calls, propose } = leader();
    void propose(0);
    for (let id = 1; id <= 700; id++) void propose(id);
    calls[0]?.answer();
    await turn();
    expect(calls.slice(1).map(({ ids }) => ids.length)).toEqual([501, 199]);
    for (const call of calls) call.answer();
    await turn();
    void propose(1_000);
    for (let id = 1_001; id <= 1_004; id++) void propose(id, { characters: 400_000 });
    calls[3]?.answer();
    await turn();
    expect(calls.slice(4).map(({ ids }) => ids.length)).toEqual([3, 1]);
  });

  it("a batch completes even if the client whose request sent it disconnects", async () => {
    const { calls, kept, propose } = leader();
    void propose(1);
    const client = new AbortController();
    const responses = [propose(2, { client: client.signal }), propose(3)];
    calls[0]?.answer();
    await turn();
    expect(calls[1]?.ids).toEqual(["2", "3"]);
    client.abort();
    let ended = false;
    const end = Promise.all(kept.get(2) ?? []).then(() => {
      ended = true;
    });
    await turn();
    expect(ended).toBe(false);
    calls[1]?.answer();
    expect(await Promise.all(responses)).toMatchObject([{ index: 2 }, { index: 3 }]);
    await end;
  });

  it("a batch omits proposals whose client has disconnected", async () => {
    const { calls, propose } = leader();
    void propose(1);
    const gone = propose(3, { client: AbortSignal.abort() });
    void propose(2);
    calls[0]?.answer();
    await turn();
    expect(calls[1]?.ids).toEqual(["2"]);
    expect(await gone).toMatchObject({ code: "overloaded" });
  });

  it("a platform overload error doesn't disable batching", async () => {
    const { calls, propose } = leader();
    for (const id of [1, 2, 3]) propose(id).catch(() => {});
    calls[0]?.answer();
    await turn();
    for (const id of [4, 5, 6]) void propose(id);
    calls[1]?.fail(overloadedError());
    await turn();
    expect(calls.slice(2).map(({ ids }) => ids)).toEqual([["4", "5", "6"]]);
  });

  it("a failed batch fails only its own proposals", async () => {
    const { calls, propose } = leader();
    void propose(1);
    const failing = [propose(2), propose(3)].map((response) =>
      response.catch(({ message }: Error) => message),
    );
    calls[0]?.answer();
    await turn();
    const waiting = [propose(4), propose(5), propose(6)];
    calls[1]?.fail();
    expect(await Promise.all(failing)).toEqual(["the stub is broken", "the stub is broken"]);
    await turn();
    expect(calls.slice(2).map(({ ids }) => ids)).toEqual([["4", "5", "6"]]);
    for (const call of calls) call.answer();
    expect(await Promise.all(waiting)).toMatchObject([{ index: 4 }, { index: 5 }, { index: 6 }]);
  });
});

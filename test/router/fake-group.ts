/**
 * Fake replicas with scripted responses and a fake clock, for testing the router's decisions and timing.
 * Other tests check that real replicas respond in the same format.
 */
import { vi } from "vitest";
import { encode } from "../../src/protocol/json-text.ts";
import type { Declined, Leadership, Propose } from "../../src/protocol/rpc.ts";
import { startAttempt, startStream } from "../../src/router/cluster-client/call.ts";
import { FORWARD_MS } from "../../src/router/cluster-client/cluster-client.ts";
import type { Group } from "../../src/router/cluster-client/find-leader.ts";
import { type ForwardCall, type Forwarded, forward } from "../../src/router/cluster-client/leader-request.ts";
import { ObservationCache } from "../../src/router/cluster-client/observation-cache.ts";
import type { LogEvent } from "../../src/telemetry/log.ts";

export type Behavior = (call: {
  readonly path: string;
  readonly body: unknown;
  /** Set for streams. Aborted when the caller no longer needs the stream. */
  readonly signal?: AbortSignal;
}) => unknown | Promise<unknown>;

export const NAMES = ["coordinator-1", "coordinator-2", "coordinator-3"] as const;
export type Name = (typeof NAMES)[number];

export interface FakeGroup {
  readonly group: Group;
  /** The time, target and body of every call except those to `/observe`. */
  readonly calls: { readonly at: number; readonly replica: string; readonly body: unknown }[];
  readonly observations: { readonly at: number; readonly replica: string }[];
  readonly logs: Omit<LogEvent, "replica">[];
  behave(replica: string, behaviour: Behavior): void;
  observed(replica: Name, leadership: Partial<Leadership>): void;
  /** Forwards {@link PROPOSE}. The fields of `call` override the defaults. */
  forward(
    call?: Partial<ForwardCall<unknown>>,
  ): Promise<{ readonly result: Forwarded<unknown>; readonly ms: number }>;
  /** Like `forward`, but sends an event read, whose response is a stream. */
  stream(): Promise<{ readonly result: Forwarded<unknown>; readonly ms: number }>;
}

export const PROPOSE: Propose = {
  command: { v: 1, id: "c-1", type: "remove-worker", worker_id: "w" },
};

/** Advances the fake clock until `promise` resolves, and returns the result and the elapsed time. */
export async function timed<Result>(
  promise: Promise<Result>,
): Promise<{ readonly result: Result; readonly ms: number }> {
  const begun = Date.now();
  let settled: { readonly result: Result } | undefined;
  void promise.then((result) => {
    settled = { result };
  });
  for (;;) {
    // Response bodies are delivered through the real event loop, so let it run.
    for (let turn = 0; turn < 5; turn++) await new Promise((resolve) => setImmediate(resolve));
    if (settled !== undefined) return { ...settled, ms: Date.now() - begun };
    if (Date.now() - begun > 60_000) throw new Error("not settled within a minute");
    await vi.advanceTimersByTimeAsync(5);
  }
}

export const applied = (index: number) => ({
  type: "applied",
  index,
  term: 1,
  outcome: { type: "done" },
  replayed: false,
});
export const notLeader = (leader?: Name, term = 1): Declined =>
  leader === undefined ? { type: "not-leader", term } : { type: "not-leader", leader, term };
export const noLeader: Declined = {
  type: "unavailable",
  code: "no-leader",
  detail: "no leader",
  retry_after_ms: 500,
};

/** Never responds, until the caller aborts. */
export const hang: Behavior = ({ signal }) =>
  new Promise((_resolve, reject) =>
    signal?.addEventListener("abort", () => reject(signal.reason), { once: true }),
  );

export const broken: Behavior = () => Promise.reject(new Error("the stub is broken"));

export function respondAfter(ms: number, response: unknown): Behavior {
  return () => new Promise((resolve) => setTimeout(() => resolve(response), ms));
}

/**
 * Creates three scripted replicas. Call it after `vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout",
 * "Date"] })`.
 */
export function fakeGroup(leader?: Name): FakeGroup {
  const started = Date.now();
  const behaviours = new Map<string, Behavior>(NAMES.map((name) => [name, () => noLeader]));
  const leaderships = new Map<string, Partial<Leadership>>();
  const calls: FakeGroup["calls"] = [];
  const observations: FakeGroup["observations"] = [];
  const logs: FakeGroup["logs"] = [];
  const silent: (() => void)[] = [];
  const group: Group = {
    names: NAMES,
    openProbes: new Map(),
    leader_stickiness_ms: 300,
    hint: { leader, term: 0 },
    observations: new ObservationCache(),
    learn: () => {},
    tokens: { heard: () => {} },
    log: (event) => logs.push(event),
    transport: {
      open: () => Promise.reject(new Error("there are no sockets here")),
      async ask(replica, path, text) {
        const body: unknown = JSON.parse(text);
        const at = Date.now() - started;
        if (path === "/observe") {
          observations.push({ at, replica });
          // The call hangs until the test sets this replica's leadership view with `observed`.
          while (!leaderships.has(replica)) await new Promise<void>((resolve) => silent.push(resolve));
          const view = leaderships.get(replica);
          const tokens = { founding_id: "f", index: 0, logged: 0, id: replica, voters: view?.voters ?? [] };
          const result = { name: replica, term: 0, leads: false, ready: false, tokens, ...view };
          return encode({ type: "answer", applied_index: 0, result }) as never;
        }
        calls.push({ at, replica, body });
        const response = await behaviours.get(replica)?.({ path, body });
        return (typeof response === "string" ? response : encode(response)) as never;
      },
      async stream(replica, path, text, signal) {
        const body: unknown = JSON.parse(text);
        calls.push({ at: Date.now() - started, replica, body });
        return (await behaviours.get(replica)?.({ path, body, signal })) as Response;
      },
    },
  };
  return {
    group,
    calls,
    observations,
    logs,
    behave: (replica, behaviour) => void behaviours.set(replica, behaviour),
    observed(replica, leadership) {
      leaderships.set(replica, leadership);
      for (const resume of silent.splice(0)) resume();
    },
    stream() {
      const request = encode({ consistency: "linearizable" } as const);
      const attempt = (replica: string) => startStream(group.transport, replica, "/events", request);
      return this.forward({ attempt, writes: false });
    },
    forward(call = {}) {
      const forwarding = forward(group, {
        attempt: (replica) =>
          startAttempt(group.transport, replica, "/propose", encode(PROPOSE), { request_id: "r-1" }),
        request_id: "r-1",
        writes: true,
        deadline: Date.now() + FORWARD_MS + (call.wait_ms ?? 0),
        ...call,
      });
      return timed(forwarding);
    },
  };
}

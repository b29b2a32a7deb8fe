/** How replicas reach each other. Every transport must pass the tests in test/replica/peer-transport.ts. */

import type { JsonText } from "../../protocol/json-text.ts";
import type { ReplicaName, ReplicaStub } from "../../protocol/rpc.ts";
import { type GetStub, isOverloaded } from "../../protocol/stubs.ts";
import { LazyTimer } from "../../runtime/lazy-timer.ts";
import type { CallDepth } from "./call-depth.ts";
import type { PeerCalls } from "./calls.ts";

/** How long a call may take from its start, in ms. A function is asked again when that time is over, and may then allow more. */
export type Timeout = number | (() => number);

export interface PeerTransport {
  /**
   * Calls to the same replica arrive in the order in which they were made, except around a failure or a change of depth. Rejects
   * without an answer within `timeout`. The outcome of a call that was rejected is unknown.
   *
   * @param to Raft identity of a member, or name of a replica
   * @param address where it is; by default where the group or the configuration knows it
   * @param mayOvertake the call need not wait for earlier ones that are slow or lost
   */
  ask<Path extends keyof PeerCalls>(
    to: string,
    path: Path,
    request: JsonText<PeerCalls[Path]["request"]>,
    timeout: Timeout,
    address?: string,
    mayOvertake?: boolean,
  ): Promise<JsonText<PeerCalls[Path]["response"]>>;
}

/** After `.overloaded` a replica gets no calls for so long. The pause doubles until it answers. */
const OVERLOAD_PAUSE_MS_MIN = 100;
const OVERLOAD_PAUSE_MS_MAX = 2_000;
/** The platform may keep the depth of a stub's first call for all later ones. Up to this depth that does no harm. */
const SHALLOW = 3;

interface Channel {
  readonly stub: ReplicaStub;
  readonly depth: number;
}

export class StubTransport implements PeerTransport {
  readonly #getStub: GetStub<ReplicaStub>;
  readonly #depth: CallDepth;
  /** Each replica has one channel, because only calls on the same stub arrive in order. It is replaced when a call fails. */
  readonly #channels = new Map<ReplicaName, Channel>();
  readonly #overloaded = new Map<ReplicaName, { readonly pause_ms: number; readonly until: number }>();
  readonly #timeouts = new Timeouts();

  constructor(getStub: GetStub<ReplicaStub>, depth: CallDepth) {
    this.#getStub = getStub;
    this.#depth = depth;
  }

  async ask<Path extends keyof PeerCalls>(
    name: ReplicaName,
    path: Path,
    request: JsonText<PeerCalls[Path]["request"]>,
    timeout: Timeout,
  ): Promise<JsonText<PeerCalls[Path]["response"]>> {
    if (this.#isPaused(name)) throw new Error("it is overloaded");
    const controller = new AbortController();
    const { signal } = controller;
    let channel: Channel | undefined;
    const call = async (): Promise<string> => {
      channel = this.#channelTo(name);
      const depth = this.#depth.next(channel.depth);
      return fetchAnswer(channel.stub, path, depth, { method: "POST", body: request, signal });
    };
    try {
      const made = this.#depth.allows(path) ? call() : this.#depth.hold(path, signal, call);
      const answer = await this.#timeouts.limit(made, timeout);
      this.#overloaded.delete(name);
      return answer as JsonText<PeerCalls[Path]["response"]>;
    } catch (error) {
      // The call is aborted, or it would go on using one of the six connections that may wait for a response.
      controller.abort(error);
      if (this.#channels.get(name) === channel) this.#channels.delete(name);
      this.#depth.failed(error);
      if (isOverloaded(error) && !this.#isPaused(name)) this.#pause(name);
      throw error;
    }
  }

  #channelTo(name: ReplicaName): Channel {
    const depth = this.#depth.current;
    const known = this.#channels.get(name);
    if (known !== undefined && known.depth <= Math.max(depth, SHALLOW)) return known;
    const channel = { stub: this.#getStub(name), depth };
    this.#channels.set(name, channel);
    return channel;
  }

  #isPaused(name: ReplicaName): boolean {
    const overloaded = this.#overloaded.get(name);
    return overloaded !== undefined && Date.now() < overloaded.until;
  }

  #pause(name: ReplicaName): void {
    const doubled_ms = 2 * (this.#overloaded.get(name)?.pause_ms ?? 0);
    const pause_ms = Math.min(Math.max(doubled_ms, OVERLOAD_PAUSE_MS_MIN), OVERLOAD_PAUSE_MS_MAX);
    this.#overloaded.set(name, { pause_ms, until: Date.now() + pause_ms });
  }
}

/**
 * Calls to this origin can be answered in a header. The release before and other hosts are called at another one, and read only
 * bodies. No host can have this name (RFC 2606).
 */
const ORIGIN = "https://peer.invalid";
/** Short answers travel in this header, because reading the body of a response costs a third of a call. */
export const ANSWER_HEADER = "x-troika-answer";
const HEADER_CHARACTERS_MAX = 4_096;
/** Only such texts pass through a header unchanged. */
const HEADER_TEXT = /^[!-~](?:[ -~]*[!-~])?$/;

/** The depth is the query of the URL, which costs less than a header. */
async function fetchAnswer(
  stub: ReplicaStub,
  path: string,
  depth: number,
  init: RequestInit & { readonly body: string },
): Promise<string> {
  const response = await stub.fetch(`${ORIGIN}${path}?${depth}`, init);
  const short = response.headers.get(ANSWER_HEADER);
  if (short !== null) return short;
  if (response.ok) return response.text();
  await response.body?.cancel();
  if (response.status !== 404) throw new Error(`it returned HTTP ${response.status}`);
  // A replica of the release before knows only the method.
  const answer = await stub.ask(path, init.body);
  if (answer === undefined) throw new Error("it is not accepting messages from its peers");
  return answer;
}

/**
 * Answers a call of another replica.
 *
 * @param answer undefined: a fault keeps this replica from hearing its peers
 */
export function respond({ url }: Request, answer: string | undefined): Response {
  if (answer === undefined) return new Response(null, { status: 503 });
  return answer.length <= HEADER_CHARACTERS_MAX && url.startsWith(ORIGIN) && HEADER_TEXT.test(answer)
    ? new Response(null, { headers: { [ANSWER_HEADER]: answer } })
    : new Response(answer);
}

/** The timer outlasts the calls, and keeps the object from hibernating until it has fired. */
const TIMER_MS_MAX = 1_000;

interface Waiting {
  readonly startedAt: number;
  readonly timeout: Timeout;
  readonly reject: (error: Error) => void;
}

function msOf(timeout: Timeout): number {
  return typeof timeout === "number" ? timeout : timeout();
}

/**
 * Gives up on calls that are not answered in time. One timer serves all calls: a timer for each call would cost more than the rest
 * of the call, and timers of calls that are over would delay the heartbeat's timer on a busy machine.
 */
export class Timeouts {
  readonly #waiting = new Set<Waiting>();
  readonly #timer = new LazyTimer(() => this.#giveUpOverdue());
  #due = Number.POSITIVE_INFINITY;

  limit<Answer>(call: Promise<Answer>, timeout: Timeout): Promise<Answer> {
    return new Promise((resolve, reject) => {
      const waiting = { startedAt: Date.now(), timeout, reject };
      this.#waiting.add(waiting);
      this.#arm(waiting.startedAt + msOf(timeout));
      const over = (): void => void this.#waiting.delete(waiting);
      void call.then(resolve, reject).then(over);
    });
  }

  /** The timer fires at `until` or earlier. */
  #arm(until: number): void {
    if (until >= this.#due) return;
    const now = Date.now();
    this.#due = Math.min(until, now + TIMER_MS_MAX);
    this.#timer.set(this.#due - now);
  }

  #giveUpOverdue(): void {
    this.#due = Number.POSITIVE_INFINITY;
    const now = Date.now();
    for (const waiting of this.#waiting) {
      const timeout_ms = msOf(waiting.timeout);
      if (waiting.startedAt + timeout_ms > now) {
        this.#arm(waiting.startedAt + timeout_ms);
        continue;
      }
      this.#waiting.delete(waiting);
      waiting.reject(new Error(`no response within ${timeout_ms} ms`));
    }
  }
}

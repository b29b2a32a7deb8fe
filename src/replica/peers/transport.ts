/** How replicas reach each other. Every transport must pass the tests in test/replica/peer-transport.ts. */

import type { JsonText } from "../../protocol/json-text.ts";
import type { ReplicaName, ReplicaStub } from "../../protocol/rpc.ts";
import type { GetStub } from "../../protocol/stubs.ts";
import type { PeerCalls } from "./calls.ts";

export interface PeerTransport {
  /**
   * Calls to the same replica arrive in the order in which they were made. Rejects without an answer within `timeout_ms`. The
   * outcome of a call that was rejected is unknown.
   *
   * @param to Raft identity of a member, or name of a replica
   * @param address where it is; by default where the group or the configuration knows it
   */
  ask<Path extends keyof PeerCalls>(
    to: string,
    path: Path,
    request: JsonText<PeerCalls[Path]["request"]>,
    timeout_ms: number,
    address?: string,
  ): Promise<JsonText<PeerCalls[Path]["response"]>>;
}

export class StubTransport implements PeerTransport {
  readonly #getStub: GetStub<ReplicaStub>;
  /** One for each replica, because only calls on the same stub arrive in order. It is replaced when a call fails. */
  readonly #stubs = new Map<ReplicaName, ReplicaStub>();
  readonly #timeouts = new Timeouts();

  constructor(getStub: GetStub<ReplicaStub>) {
    this.#getStub = getStub;
  }

  async ask<Path extends keyof PeerCalls>(
    name: ReplicaName,
    path: Path,
    request: JsonText<PeerCalls[Path]["request"]>,
    timeout_ms: number,
  ): Promise<JsonText<PeerCalls[Path]["response"]>> {
    const stub = this.#stubs.get(name) ?? this.#getStub(name);
    this.#stubs.set(name, stub);
    try {
      const answer = await this.#timeouts.limit(fetchAnswer(stub, path, request), timeout_ms);
      return answer as JsonText<PeerCalls[Path]["response"]>;
    } catch (error) {
      if (this.#stubs.get(name) === stub) this.#stubs.delete(name);
      throw error;
    }
  }
}

/**
 * Calls to this origin can be answered in a header. The release before and other hosts are called at another one, and read only
 * bodies. No host can have this name (RFC 2606).
 */
const ORIGIN = "https://peer.invalid";
/** Reading the body of a response costs a third of a call. */
const ANSWER_HEADER = "x-troika-answer";
const HEADER_CHARACTERS_MAX = 4_096;
/** A header keeps only these as they are. */
const HEADER_TEXT = /^[!-~](?:[ -~]*[!-~])?$/;

async function fetchAnswer(stub: ReplicaStub, path: string, request: string): Promise<string> {
  const response = await stub.fetch(ORIGIN + path, { method: "POST", body: request });
  const short = response.headers.get(ANSWER_HEADER);
  if (short !== null) return short;
  if (response.ok) return response.text();
  await response.body?.cancel();
  if (response.status !== 404) throw new Error(`it answers ${response.status}`);
  // A replica of the release before knows only the method.
  const answer = await stub.ask(path, request);
  if (answer === undefined) throw new Error("it does not hear its peers now");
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

/**
 * Gives up on calls that are not answered in time. One timer serves all calls: a timer for each call would cost more than the rest
 * of the call, and timers of calls that are over would delay the heartbeat's timer on a busy machine.
 */
export class Timeouts {
  readonly #waiting = new Set<{ readonly until: number; readonly giveUp: () => void }>();
  #timer: ReturnType<typeof setTimeout> | undefined;
  #due = Number.POSITIVE_INFINITY;

  limit<Answer>(call: Promise<Answer>, timeout_ms: number): Promise<Answer> {
    return new Promise((resolve, reject) => {
      const until = Date.now() + timeout_ms;
      const waiting = { until, giveUp: () => reject(new Error(`no answer within ${timeout_ms} ms`)) };
      this.#waiting.add(waiting);
      this.#arm(until);
      const over = (): void => void this.#waiting.delete(waiting);
      void call.then(resolve, reject).then(over);
    });
  }

  /** The timer fires at `until` or earlier. */
  #arm(until: number): void {
    if (until >= this.#due) return;
    if (this.#timer !== undefined) clearTimeout(this.#timer);
    this.#due = until;
    this.#timer = setTimeout(() => this.#giveUpOverdue(), until - Date.now());
  }

  #giveUpOverdue(): void {
    this.#due = Number.POSITIVE_INFINITY;
    const now = Date.now();
    for (const waiting of this.#waiting) {
      if (waiting.until > now) {
        this.#arm(waiting.until);
        continue;
      }
      this.#waiting.delete(waiting);
      waiting.giveUp();
    }
  }
}

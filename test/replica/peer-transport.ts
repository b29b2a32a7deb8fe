/**
 * Contract tests for the transports between replicas. Each case receives a transport, and throws if it
 * misbehaves. The cases run both in the test process and in workerd, so they can't depend on Vitest or the
 * platform. A {@link TestPeer} runs at each end.
 */
import assert from "node:assert/strict";
import { type PeerTransport, respond } from "../../src/replica/peers/transport.ts";

/** Tells the receiving peer how to handle a request. */
type Instruction =
  | { readonly do: "echo"; readonly text: string; readonly after_ms?: number }
  | { readonly do: "note"; readonly nth: number; readonly text: string }
  /** Responds with the numbers that `note` has recorded, in order of arrival. */
  | { readonly do: "tell" }
  | { readonly do: "throw" | "ignore" | "end" };

/** A stand-in for a replica, which either runs a test case or responds to its calls. */
export class TestPeer {
  readonly #name: string;
  readonly #transport: PeerTransport;
  readonly #end: () => void;
  readonly #noted: number[] = [];

  /** Creates a peer. The `end` callback terminates this instance, so that the next call reaches a new one. */
  constructor(name: string, transport: PeerTransport, end: () => void) {
    this.#name = name;
    this.#transport = transport;
    this.#end = end;
  }

  async ask(path: string, text: string): Promise<string | undefined> {
    if (path !== "/run") return this.#handle(JSON.parse(text) as Instruction);
    const run = CASES[text];
    if (run === undefined) throw new Error(`there is no case "${text}"`);
    return run(new Caller(this.#transport)).then(
      () => "passed",
      (error: Error) => error.stack ?? String(error),
    );
  }

  async fetch(request: Request): Promise<Response> {
    return respond(request, await this.ask(new URL(request.url).pathname, await request.text()));
  }

  async #handle(order: Instruction): Promise<string | undefined> {
    switch (order.do) {
      case "echo":
        if (order.after_ms !== undefined) await pause(order.after_ms);
        return `${this.#name}: ${order.text}`;
      case "note":
        this.#noted.push(order.nth);
        return "noted";
      case "tell":
        return JSON.stringify(this.#noted.splice(0));
      case "throw":
        throw new Error("told to throw");
      case "ignore":
        return undefined;
      case "end":
        this.#end();
        return "ended";
    }
  }
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

class Caller {
  readonly #transport: PeerTransport;

  constructor(transport: PeerTransport) {
    this.#transport = transport;
  }

  /**
   * Sends a test payload in place of a real message, which works because transports don't inspect the body.
   */
  send(order: Instruction, to = PEER, timeoutMs = 30_000): Promise<string> {
    return this.#transport.ask(to, "/peer/hello", JSON.stringify(order) as never, timeoutMs);
  }
}

export const CALLER = "coordinator-1";
const PEER = "coordinator-2";
const OTHER = "coordinator-3";

/** A 12 MB payload (in UTF-8), which is larger than any real message between replicas. */
const LARGEST = "€".repeat(4 * 1_048_576);

export const CASES: Readonly<Record<string, (caller: Caller) => Promise<void>>> = {
  async "delivers each request to the target replica"(caller) {
    const responses = await Promise.all([
      caller.send({ do: "echo", text: "one" }, PEER),
      caller.send({ do: "echo", text: "two" }, OTHER),
    ]);
    assert.deepEqual(responses, [`${PEER}: one`, `${OTHER}: two`]);
  },

  async "delivers a maximum-size request and its response intact"(caller) {
    const response = await caller.send({ do: "echo", text: LARGEST });
    assert.ok(response === `${PEER}: ${LARGEST}`, `${response.length} characters came back`);
  },

  async "delivers short responses with arbitrary characters unchanged"(caller) {
    for (const text of ["", "two words ", "ü", "€ 😀", "line\nbreak\u0000", '{"a":[1]}']) {
      assert.equal(await caller.send({ do: "echo", text }), `${PEER}: ${text}`);
    }
  },

  async "gives every call its own response, in any order"(caller) {
    const delays = [40, 10, 30, 20];
    const responses = await Promise.all(
      delays.map((afterMs) => caller.send({ do: "echo", text: String(afterMs), after_ms: afterMs })),
    );
    assert.deepEqual(
      responses,
      ["40", "10", "30", "20"].map((text) => `${PEER}: ${text}`),
    );
  },

  async "preserves the order of calls to one replica regardless of size"(caller) {
    const numbers = Array.from({ length: 50 }, (_, nth) => nth);
    await Promise.all(
      numbers.map((nth) => caller.send({ do: "note", nth, text: "x".repeat(nth % 5 === 0 ? 500_000 : 10) })),
    );
    assert.deepEqual(JSON.parse(await caller.send({ do: "tell" })), numbers);
  },

  async "rejects if the other replica throws, and delivers the next call"(caller) {
    await assert.rejects(caller.send({ do: "throw" }));
    assert.equal(await caller.send({ do: "echo", text: "again" }), `${PEER}: again`);
  },

  async "rejects if the other replica is partitioned, and delivers the next call"(caller) {
    await assert.rejects(caller.send({ do: "ignore" }));
    assert.equal(await caller.send({ do: "echo", text: "again" }), `${PEER}: again`);
  },

  async "reaches the new instance of a restarted replica"(caller) {
    await caller.send({ do: "note", nth: 1, text: "" });
    await assert.rejects(caller.send({ do: "end" }));
    assert.equal(await caller.send({ do: "tell" }), "[]");
  },

  async "times out if there is no response, without blocking concurrent or later calls"(caller) {
    const begun = Date.now();
    const late = caller.send({ do: "echo", text: "late", after_ms: 20_000 }, PEER, 300);
    const rejected = assert.rejects(late, /300 ms/);
    assert.equal(await caller.send({ do: "echo", text: "meanwhile" }), `${PEER}: meanwhile`);
    await rejected;
    assert.equal(await caller.send({ do: "echo", text: "afterwards" }), `${PEER}: afterwards`);
    const took = Date.now() - begun;
    assert.ok(took >= 290 && took < 20_000, `it took ${took} ms`);
  },
};

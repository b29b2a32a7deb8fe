/**
 * Generates the load for the memory soak test. Each step completes one task, and abandons one event stream or
 * long poll.
 */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "node:tls";
import type { Client } from "../../src/client/index.ts";

export const TIMEOUT_MS = 300_000;
/**
 * How long an unresponsive client goes without reading. We then close its connection, as a proxy or the
 * kernel eventually would.
 */
const SILENT_MS = 60_000;
const CLOSED_AFTER_MS = 1_000;
const OPEN_TASKS_MAX = 200;
const FILE_BYTES = 200_000;

export class Load {
  readonly counts = { completed: 0, abandoned: 0 };
  readonly #client: Client;
  readonly #port: number;
  readonly #token: string;
  /** The ID of a task that no worker proves, so that long polls on it stay open. */
  readonly #unproved: string;

  private constructor(client: Client, port: number, token: string, unproved: string) {
    this.#client = client;
    this.#port = port;
    this.#token = token;
    this.#unproved = unproved;
  }

  /** Registers the circuits, and waits until the pool has completed one task of each kind. */
  static async prepared(client: Client, port: number, token: string): Promise<Load> {
    for (const name of ["plain", "copy", "unserved"]) await client.circuits.put(name, { system: "external" });
    const { task_id } = await client.tasks.submit("unserved", { input: {} });
    const load = new Load(client, port, token, task_id);
    for (const nth of [-1, -5, 0, -50]) await load.#complete(nth);
    return load;
  }

  /**
   * Starts a step every `gapMs` for `lengthMs`. If a busy machine delays some steps, later ones run sooner
   * to catch up.
   */
  async run(lengthMs: number, gapMs: number): Promise<void> {
    const began = performance.now();
    const open = new Set<Promise<unknown>>();
    for (let nth = 1; nth * gapMs <= lengthMs && performance.now() < began + lengthMs; nth++) {
      await sleep(Math.max(0, began + nth * gapMs - performance.now()));
      while (open.size >= OPEN_TASKS_MAX) await Promise.race(open);
      this.#abandon(nth);
      const task: Promise<unknown> = this.#complete(nth).then(() => open.delete(task));
      open.add(task);
    }
    await Promise.all(open);
  }

  /**
   * Submits a task and waits for it to complete. Out of every 100 tasks, 18 include a file and two are
   * verified Groth16 proofs, one of which uses derived points.
   */
  async #complete(nth: number): Promise<void> {
    const { tasks, files, events } = this.#client;
    const data = nth % 5 === 0 && nth % 50 !== 0 ? await files.upload(randomBytes(FILE_BYTES)) : undefined;
    const { task_id } = await (nth % 100 === 0
      ? tasks.submit("preimage", { preimage: ["7", `${nth}`] })
      : nth % 50 === 0
        ? tasks.submit("bits", { input: { tag: 2, s: Math.abs(nth) + 1 } })
        : tasks.submit(data ? "copy" : "plain", { input: { nth }, ...(data && { files: { data } }) }));
    const task = await tasks.wait(task_id, { timeout_ms: TIMEOUT_MS });
    assert.equal(task.status, "completed", JSON.stringify(task));
    if (nth % 20 === 0) await events.append({ Critical: { Proved: { task_id } } });
    this.counts.completed++;
  }

  /**
   * Opens a request and abandons it. Alternates between event streams and long polls, and cycles through
   * clients that stop reading, half-close the connection, or close it.
   */
  #abandon(nth: number): void {
    const [path, accept] =
      nth % 2 === 0
        ? ["/events", "text/event-stream"]
        : [`/api/v1/tasks/${this.#unproved}?wait=25`, "application/json"];
    const socket = connect({ host: "127.0.0.1", port: this.#port });
    socket.write(
      `GET ${path} HTTP/1.1\r\nhost: 127.0.0.1:${this.#port}\r\naccept: ${accept}\r\nauthorization: Bearer ${this.#token}\r\n\r\n`,
    );
    socket.on("error", () => socket.destroy());
    socket.once("data", (response: Buffer) => {
      assert.match(response.toString(), /^HTTP\/1.1 200/);
      socket.pause();
    });
    socket.once("secureConnect", () => {
      this.counts.abandoned++;
      if (nth % 3 === 1) setTimeout(() => socket.end().resume(), CLOSED_AFTER_MS);
      // Always destroy the socket eventually. A half-closed client can still read, so the server is right to
      // keep streaming to it.
      setTimeout(() => socket.destroy(), nth % 3 === 2 ? CLOSED_AFTER_MS : SILENT_MS);
    });
  }
}

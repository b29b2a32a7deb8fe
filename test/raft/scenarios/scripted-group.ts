/**
 * The Raft group that a scenario script controls. The replicas share one clock, and each message stays in
 * flight until the script delivers it. Every write is durable before the next event.
 */
import type { Configuration, Outcome, Raft } from "../../../src/raft/index.ts";
import type { DiskStart } from "../harness/disk.ts";
import { type Overrides, Replica, type TestMessage } from "../harness/replica.ts";
import { describe } from "../simulation/transcript.ts";
import { effectsOf, formatOutcome } from "./format.ts";

/** A one-way network link. An `undefined` endpoint matches any replica. */
export interface Link {
  readonly from: string | undefined;
  readonly to: string | undefined;
}

const MAX_MESSAGES = 1_000;
/**
 * Staggers election timeouts. Each replica's timeout exceeds the previous replica's by this fraction of the
 * election timeout range.
 */
const TIMEOUT_STEP = 1 / 8;

export class ScriptedGroup {
  now = 0;
  readonly replicas = new Map<string, Replica>();
  readonly #configuration: Configuration;
  readonly #down = new Set<string>();
  #overrides: Overrides = {};
  #inFlight: TestMessage[] = [];
  #lossy: readonly Link[] = [];
  /** Delayed messages, which are held until {@link deliverLate} is called. */
  #late: readonly TestMessage[] = [];
  delivered = 0;
  lost = 0;

  constructor(configuration: Configuration) {
    this.#configuration = configuration;
  }

  /** Sets options for the replicas that are started after this call. */
  configure(overrides: Overrides): void {
    this.#overrides = { ...this.#overrides, ...overrides };
  }

  /**
   * Starts a new replica with `start` as its initial disk contents, or restarts a crashed replica from its
   * existing disk.
   */
  start(id: string, start: DiskStart & { readonly waiting?: boolean } = {}): void {
    const known = this.replicas.get(id);
    if (known !== undefined) {
      if (!this.#down.delete(id)) throw new Error(`${id} runs already`);
      known.now = this.now;
      known.restart();
      this.event(id);
      return;
    }
    const place = this.replicas.size;
    const configuration = start.waiting === true ? undefined : this.#configuration;
    const replica = new Replica(
      id,
      { ...start, configuration },
      { ...this.#overrides, random: () => place * TIMEOUT_STEP, now: this.now },
    );
    this.replicas.set(id, replica);
    this.event(id);
  }

  crash(id: string): void {
    this.get(id);
    this.#down.add(id);
  }

  isDown(id: string): boolean {
    return this.#down.has(id);
  }

  /** Returns a replica. Throws if it doesn't exist or is down. */
  get(id: string): Replica {
    const replica = this.replicas.get(id);
    if (replica === undefined) throw new Error(`there is no replica ${id}`);
    if (this.#down.has(id)) throw new Error(`${id} is down`);
    return replica;
  }

  get running(): readonly string[] {
    return [...this.replicas.keys()].filter((id) => !this.#down.has(id));
  }

  /** Runs one event on replica `id`, and returns a description of its effects. */
  event(id: string, input: (raft: Raft<string>) => Outcome | undefined = () => undefined): readonly string[] {
    const replica = this.get(id);
    const before = { status: replica.status, disk: replica.disk.durable };
    const batches = replica.batches.length;
    replica.now = this.now;
    replica.raft.tick(this.now);
    const outcome = input(replica.raft);
    this.#inFlight.push(...replica.pump());
    const said = outcome === undefined ? [] : [formatOutcome(outcome)];
    return [...said, ...effectsOf(before, replica.status, replica.batches.slice(batches))];
  }

  /** Drops the messages in flight on `link`. */
  drop(link: Link): readonly string[] {
    const dropped = this.#inFlight.filter((message) => isOnLink(message, link));
    this.#inFlight = this.#inFlight.filter((message) => !isOnLink(message, link));
    return dropped.map((message) => this.#lose(message, "lost"));
  }

  /** Delivers the messages in flight on `link`, but not the responses. */
  deliver(link: Link): readonly string[] {
    const arriving = this.#inFlight.filter((message) => isOnLink(message, link));
    this.#inFlight = this.#inFlight.filter((message) => !arriving.includes(message));
    return arriving.flatMap((message) => this.#arrive(message));
  }

  /** Delivers all in-flight messages and their responses until none are left. */
  settle(): readonly string[] {
    const lines: string[] = [];
    for (let count = 0; ; count += 1) {
      const message = this.#inFlight.shift();
      if (message === undefined) return lines;
      if (count === MAX_MESSAGES) throw new Error(`there is no end to it: ${describe(message)}`);
      lines.push(...this.#arrive(message));
    }
  }

  /** Holds back the messages in flight on `link`. */
  delay(link: Link): readonly string[] {
    const delayed = this.#inFlight.filter((message) => isOnLink(message, link));
    this.#inFlight = this.#inFlight.filter((message) => !delayed.includes(message));
    this.#late = [...this.#late, ...delayed];
    return delayed.map((message) => `${describe(message)} — late`);
  }

  /** Delivers the messages that were held back. */
  deliverLate(): readonly string[] {
    const arriving = this.#late;
    this.#late = [];
    return arriving.flatMap((message) => this.#arrive(message));
  }

  /** Drops all messages on these links until {@link heal} is called. */
  cut(links: readonly Link[]): void {
    this.#lossy = [...this.#lossy, ...links];
  }

  /** Restores all links. */
  heal(): void {
    this.#lossy = [];
  }

  #arrive(message: TestMessage): readonly string[] {
    if (this.#lossy.some((link) => isOnLink(message, link))) return [this.#lose(message, "lost")];
    if (!this.running.includes(message.to)) return [this.#lose(message, `lost: ${message.to} is down`)];
    this.delivered += 1;
    const effects = this.event(message.to, (raft) => {
      raft.step(message);
      return undefined;
    });
    return [describe(message), ...effects.map((effect) => `    ${message.to} ${effect}`)];
  }

  #lose(message: TestMessage, why: string): string {
    this.lost += 1;
    return `${describe(message)} — ${why}`;
  }
}

function isOnLink(message: TestMessage, { from, to }: Link): boolean {
  return (from ?? message.from) === message.from && (to ?? message.to) === message.to;
}

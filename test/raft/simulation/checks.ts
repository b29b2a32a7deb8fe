/**
 * The invariants, checked at every step: the safety properties of Raft (figure 3 of the paper), durability of
 * votes and acknowledgements, membership rules, and limits.
 */
import type { Entry, LogPosition, Message, Persist, Raft, Ready, Status } from "../../../src/raft/index.ts";
import { Bounds } from "./bounds.ts";
import { ConfigurationRules } from "./configuration-rules.ts";
import { checkDurable } from "./durability.ts";
import { History } from "./history.ts";
import type { Host } from "./host.ts";
import { Logs } from "./logs.ts";
import type { Knobs } from "./scenario.ts";
import type { Command, SimEntry } from "./state-machine.ts";
import type { RunStats } from "./stats.ts";
import { Violation } from "./violation.ts";

export class Checks {
  readonly rules: ConfigurationRules;
  readonly #history: History;
  readonly #logs: Logs;
  readonly #bounds: Bounds;

  constructor(hosts: readonly Host[], knobs: Knobs, figures: RunStats, effectsOnly: boolean) {
    this.rules = new ConfigurationRules(() => this.history, effectsOnly);
    this.#history = new History(hosts, knobs, figures, this.rules);
    this.#logs = new Logs(this.#history);
    this.#bounds = new Bounds(knobs);
  }

  /** All committed entries. Log index 1 is at array position 0. */
  get history(): readonly SimEntry[] {
    return this.#history.entries;
  }

  /** Called when a host takes a batch from Raft. */
  batch(host: Host, ready: Ready<Command>): void {
    this.#bounds.batch(host, ready);
  }

  /** Called before `persist` is written. */
  writing(host: Host, raft: Raft<Command>, persist: Persist<Command>): void {
    const { snapshot, entries } = persist;
    if (snapshot !== undefined) this.rules.installed(host, snapshot);
    this.#logs.writing(host, raft, persist);
    if (entries.length > 0) this.rules.writing(host, raft.status, entries);
  }

  /** Called after a replica restarts. */
  restarted(host: Host): void {
    this.#logs.restarted(host);
    this.rules.restarted(host);
    this.#history.demandDigest(host);
  }

  inOrder(host: Host, { index }: Entry<Command>, applied: number): void {
    if (index > applied) return;
    const detail = `${host.id}: ${index} after ${applied}`;
    throw new Violation("every entry is applied once and in order", detail, [host.id]);
  }

  /** Called when a replica has applied a batch's committed entries and may respond to clients. */
  delivered(host: Host, ready: Ready<Command>): void {
    this.#history.delivered(host, ready);
  }

  /** Checks an outgoing message. `exact` is true if the disk hasn't changed since the message was created. */
  sending(host: Host, message: Message<Command>, exact: boolean): void {
    switch (message.type) {
      case "vote-response":
        if (message.granted) this.#logs.votes(message.from, message.term, message.to);
        break;
      case "vote-request":
        this.#logs.votes(message.from, message.term, message.from);
        this.rules.campaigns(host);
        break;
      case "append-request":
        this.#bounds.sending(host, message);
        this.#history.leads(host, message.term);
        break;
      case "heartbeat":
      case "timeout-now":
        this.#history.leads(host, message.term);
        break;
    }
    checkDurable(host, message, exact);
  }

  /** Records the log position that `propose` returned for a client's command. */
  appended(position: LogPosition, operation: number): void {
    this.#history.appended(position, operation);
  }

  decidedAt(operation: number): number | undefined {
    return this.#history.decidedAt(operation);
  }

  /** Returns the next logical timestamp. These put all client-visible events in a total order. */
  nextInstant(): number {
    return this.#history.nextInstant();
  }

  bounded(host: Host, status: Status): void {
    this.#bounds.observed(host, status);
  }

  /** Checks a replica's status. Called once the writes that led to the status are durable. */
  observed(host: Host, status: Status): void {
    if (status.role === "leader") this.#history.leads(host, status.term);
    this.rules.observed(host, status);
  }
}

/**
 * The committed entries and the leader of each term. Checks election safety, leader completeness and state
 * machine safety.
 */
import type { LogPosition, Ready } from "../../../src/raft/index.ts";
import type { ConfigurationRules } from "./configuration-rules.ts";
import { keyOf, sameEntry } from "./entries.ts";
import type { Host } from "./host.ts";
import type { Knobs } from "./scenario.ts";
import { type Command, digestAfter, type SimEntry } from "./state-machine.ts";
import type { RunStats } from "./stats.ts";
import { Violation } from "./violation.ts";

export class History {
  /** The committed entries. Log index 1 is at array position 0. */
  readonly entries: SimEntry[] = [];
  /** For each entry, the term in which it was first known to be committed. */
  readonly #committedIn: number[] = [];
  /** Digest of the state machine after each entry. */
  readonly #digests: number[] = [];
  readonly #leaders = new Map<number, string>();
  /** Maps each log position that `propose` returned to its operation. */
  readonly #appended = new Map<number, number>();
  /** The logical timestamp at which each operation was committed. */
  readonly #decided = new Map<number, number>();
  #instants = 0;
  readonly #hosts: readonly Host[];
  readonly #knobs: Knobs;
  readonly #figures: RunStats;
  readonly #rules: ConfigurationRules;

  constructor(hosts: readonly Host[], knobs: Knobs, figures: RunStats, rules: ConfigurationRules) {
    this.#hosts = hosts;
    this.#knobs = knobs;
    this.#figures = figures;
    this.#rules = rules;
  }

  /** Called when a replica has applied a batch's committed entries and may respond to clients. */
  delivered(host: Host, { committed, persist }: Ready<Command>): void {
    for (const entry of committed) {
      const decided = this.entries[entry.index - 1];
      if (decided === undefined) this.#decide(host, entry);
      else if (decided !== entry && !sameEntry(decided, entry)) {
        throw new Violation(
          "all state machines apply the same entries",
          `${host.id} applies another entry at ${entry.index}: term ${entry.term}, not ${decided.term}`,
          [host.id],
        );
      }
    }
    if ((committed.length > 0 || persist?.snapshot !== undefined) && !this.#knobs.gated)
      this.demandDigest(host);
  }

  demandDigest(host: Host): void {
    const { applied, digest } = host.machine;
    if (applied === 0 || applied > this.entries.length || this.#digests[applied - 1] === digest) return;
    throw new Violation(
      "all state machines apply the same entries",
      `${host.id} has another state at ${applied}`,
      [host.id],
    );
  }

  #decide(host: Host, entry: SimEntry): void {
    const before = this.entries.at(-1);
    if (this.entries.length !== entry.index - 1) {
      throw new Violation("entries are committed in order", `${host.id}: ${entry.index}`, [host.id]);
    }
    if ((before?.term ?? 0) > entry.term || (before?.time ?? 0) > entry.time) {
      throw new Violation("terms and times never decrease along the log", `at ${entry.index}`, [host.id]);
    }
    this.#rules.deciding(host, this.#hosts, entry);
    const operation = this.#appended.get(keyOf(entry));
    if (operation !== undefined && (entry.type !== "command" || entry.command.operation !== operation)) {
      throw new Violation("a position identifies one entry", `${entry.index} of term ${entry.term}`, [
        host.id,
      ]);
    }
    this.entries.push(entry);
    host.note(45, () => `entry ${entry.index}@${entry.term} is committed: ${host.id} applies it first`);
    const committedIn = host.disk.hardState.term;
    this.#committedIn.push(committedIn);
    this.#digests.push(digestAfter(this.#digests.at(-1) ?? 0, entry));
    if (entry.type === "command" && !this.#decided.has(entry.command.operation)) {
      this.#decided.set(entry.command.operation, this.nextInstant());
    }
    for (const other of this.#hosts) {
      const { status } = other;
      if (status?.role !== "leader" || status.term <= committedIn) continue;
      this.#demandComplete(other, entry, status.term);
    }
  }

  committedIn(index: number): number {
    return this.#committedIn[index - 1] ?? 0;
  }

  decidedAt(operation: number): number | undefined {
    return this.#decided.get(operation);
  }

  /** Returns the next logical timestamp. These put all client-visible events in a total order. */
  nextInstant(): number {
    this.#instants += 1;
    return this.#instants;
  }

  /** Records the log position that `propose` returned for a client's command. */
  appended(position: LogPosition, operation: number): void {
    this.#appended.set(keyOf(position), operation);
  }

  leads(host: Host, term: number): void {
    const known = this.#leaders.get(term);
    if (known === host.id) return;
    if (known !== undefined) {
      throw new Violation("one leader per term", `${known} and ${host.id} both lead term ${term}`, [
        known,
        host.id,
      ]);
    }
    this.#leaders.set(term, host.id);
    this.#figures.elections += 1;
    host.note(46, () => `${host.id} leads term ${term}`);
    host.environment.elected(host);
    const last = this.entries[this.#committedIn.findLastIndex((committedIn) => committedIn < term)];
    if (last !== undefined) this.#demandComplete(host, last, term);
  }

  /**
   * Checks leader completeness: a leader must have every entry that was committed before its term. Thanks to
   * log matching, checking the last such entry is enough. What counts is the term in which the entry was
   * committed, which can be later than the entry's own term.
   */
  #demandComplete(host: Host, { index, term }: SimEntry, leaderTerm: number): void {
    if (index < host.disk.firstIndex - 1 || host.disk.termAt(index) === term) return;
    throw new Violation(
      "a leader has all entries that were committed before its term",
      `${host.id} leads term ${leaderTerm} without entry ${index} of term ${term}`,
      [host.id],
    );
  }
}

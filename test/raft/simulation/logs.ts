/**
 * Checks every write against these invariants: logs have no gaps, log matching holds, leaders only append, a
 * replica votes once per term, and terms never decrease.
 *
 * Log matching is checked by induction. For a given term and index, every replica must write the same entry,
 * preceded by the same previous entry.
 */
import type { HardState, Persist, Raft, Status } from "../../../src/raft/index.ts";
import { keyOf, sameEntry } from "./entries.ts";
import type { History } from "./history.ts";
import type { Host } from "./host.ts";
import type { Command, SimEntry } from "./state-machine.ts";
import { Violation } from "./violation.ts";

interface Known {
  readonly entry: SimEntry;
  readonly before: number;
}

export class Logs {
  readonly #history: History;
  readonly #entries = new Map<number, Known>();
  readonly #votes = new Map<string, string>();
  /** The term and vote that each replica last wrote. */
  readonly #hardStates = new Map<string, HardState>();

  constructor(history: History) {
    this.#history = history;
  }

  /** Called before `persist` is written. */
  writing(host: Host, raft: Raft<Command>, { hardState, entries, snapshot }: Persist<Command>): void {
    if (hardState !== undefined) this.#checkHardState(host, hardState);
    const [first] = entries;
    if (first === undefined) return;
    const status = raft.status;
    const end = snapshot?.last.index ?? host.disk.lastIndex;
    if (snapshot === undefined && first.index <= end) this.#overwrites(host, first, end, status);
    if (first.index > end + 1) {
      throw new Violation("logs have no gaps", `${host.id} ends at ${end}, writes ${first.index}`, [host.id]);
    }
    let before =
      first.index === 1
        ? 0
        : snapshot !== undefined && first.index === end + 1
          ? snapshot.last.term
          : host.disk.termAt(first.index - 1);
    let index = first.index;
    for (const entry of entries) {
      if (entry.index !== index)
        throw new Violation("logs have no gaps", `${host.id} at ${entry.index}`, [host.id]);
      this.#matches(host, entry, before ?? -1);
      before = entry.term;
      index += 1;
    }
  }

  /** Called after a replica restarts. */
  restarted(host: Host): void {
    // The crash may have lost unflushed writes. That's safe, because no message depended on them.
    if (this.#hardStates.has(host.id)) this.#hardStates.set(host.id, host.disk.hardState);
  }

  votes(voter: string, term: number, candidate: string): void {
    const key = `${voter} ${term}`;
    const known = this.#votes.get(key);
    if (known !== undefined && known !== candidate) {
      const detail = `${voter} votes for ${known} and ${candidate} in term ${term}`;
      throw new Violation("one vote per term", detail, [voter]);
    }
    this.#votes.set(key, candidate);
  }

  #checkHardState(host: Host, { term, vote }: HardState): void {
    const before = this.#hardStates.get(host.id);
    if (before !== undefined) {
      const kept = term > before.term || (term === before.term && (before.vote ?? vote) === vote);
      if (!kept) {
        const [was, is] = [before, { term, vote }].map((state) => JSON.stringify(state));
        throw new Violation("terms never decrease and votes never change", `${host.id}: ${was}, then ${is}`, [
          host.id,
        ]);
      }
    }
    this.#hardStates.set(host.id, { term, commit: 0, ...(vote !== undefined && { vote }) });
  }

  #overwrites(host: Host, first: SimEntry, end: number, status: Status): void {
    const was = host.status;
    if (was?.role === "leader" && status.role === "leader" && was.term === status.term) {
      throw new Violation(
        "a leader only appends to its log",
        `${host.id} overwrites its entry ${first.index} in term ${status.term}`,
        [host.id],
      );
    }
    for (let index = first.index; index <= Math.min(end, this.#history.entries.length); index += 1) {
      // If this replica hasn't reached the term in which the entry was committed, it wasn't part of the
      // quorum that committed it. An older leader may therefore still overwrite its copy.
      if (status.term < this.#history.committedIn(index) && index > host.machine.applied) continue;
      const decided = this.#history.entries[index - 1];
      if (decided !== undefined && host.disk.termAt(index) === decided.term) {
        throw new Violation(
          "committed entries are never overwritten",
          `${host.id} overwrites entry ${index} of term ${decided.term}, which is committed`,
          [host.id],
        );
      }
    }
  }

  #matches(host: Host, entry: SimEntry, before: number): void {
    const key = keyOf(entry);
    const known = this.#entries.get(key);
    if (known === undefined) {
      this.#entries.set(key, { entry, before });
      return;
    }
    if (known.before !== before || !sameEntry(known.entry, entry)) {
      throw new Violation(
        "logs that match at an index match before it",
        `${host.id} writes another entry ${entry.index} of term ${entry.term}, or after another one`,
        [host.id],
      );
    }
  }
}

/**
 * Checks Raft's membership rules:
 *
 * - Only voters campaign.
 * - Each configuration is a valid successor to the previous one.
 * - Only one change is in progress at a time.
 * - A leader commits an entry in its own term before it changes the membership.
 * - Committed entries are stored on a quorum.
 */
import type { Configuration, Membership, SnapshotDescriptor, Status } from "../../../src/raft/index.ts";
import type { Disk } from "./disk.ts";
import type { Host } from "./host.ts";
import type { SimEntry } from "./state-machine.ts";
import { Violation } from "./violation.ts";

interface IndexedConfiguration {
  readonly index: number;
  readonly configuration: Configuration;
}

export class ConfigurationRules {
  readonly #decided: () => readonly SimEntry[];
  readonly #effectsOnly: boolean;
  /** The configurations in each replica's log, oldest first. */
  readonly #placed = new Map<string, IndexedConfiguration[]>();
  /** The initial configuration and all committed ones. */
  readonly #committed: IndexedConfiguration[] = [];
  /** Disks that have been lost. They still count toward quorum for the entries that they acknowledged. */
  readonly #lostDisks = new Map<string, Disk>();
  changes = 0;
  joint = 0;

  /** With `effectsOnly`, skips the checks on when a leader may change the membership. */
  constructor(decided: () => readonly SimEntry[], effectsOnly: boolean) {
    this.#decided = decided;
    this.#effectsOnly = effectsOnly;
  }

  bury(id: string, disk: Disk): void {
    this.#lostDisks.set(id, disk);
  }

  founded(configuration: Configuration): void {
    if (this.#committed.length === 0) this.#committed.push({ index: 0, configuration });
  }

  /** The newest committed configuration. */
  get current(): Configuration | undefined {
    return this.#committed.at(-1)?.configuration;
  }

  /** Returns the configuration that a replica is currently using. */
  inForce(host: Host): Configuration | undefined {
    return this.#placed.get(host.id)?.at(-1)?.configuration;
  }

  /** Whether a replica knows which configuration applies at the given log index. */
  isKnown(host: Host, index: number): boolean {
    return (this.#placed.get(host.id)?.[0]?.index ?? Number.POSITIVE_INFINITY) <= index;
  }

  restarted(host: Host): void {
    const { configuration, snapshot } = host.disk.restored;
    const base = snapshot?.last.index ?? 0;
    const placed: IndexedConfiguration[] =
      configuration === undefined ? [] : [{ index: base, configuration }];
    for (let index = Math.max(host.disk.firstIndex, base + 1); index <= host.disk.lastIndex; index += 1) {
      const entry = host.disk.entryAt(index);
      if (entry?.type === "configuration") placed.push({ index, configuration: entry.configuration });
    }
    this.#placed.set(host.id, placed);
  }

  /**
   * Checks that an installed snapshot contains only committed entries, and that its configuration is the one
   * in effect at its last entry.
   */
  installed(host: Host, { last, configuration }: SnapshotDescriptor): void {
    const history = this.#decided();
    if (last.index > history.length || history[last.index - 1]?.term !== last.term) {
      throw new Violation("a snapshot contains only committed entries", `${host.id} installs ${last.index}`, [
        host.id,
      ]);
    }
    const there = this.#committed.findLast(({ index }) => index <= last.index)?.configuration;
    if (there !== undefined && !sameConfiguration(there, configuration)) {
      throw new Violation(
        "a snapshot has the configuration in force at its last entry",
        `${host.id} installs ${last.index} with ${JSON.stringify(configuration)}, not ${JSON.stringify(there)}`,
        [host.id],
      );
    }
    this.#placed.set(host.id, [{ index: last.index, configuration }]);
  }

  writing(host: Host, status: Status, entries: readonly SimEntry[]): void {
    const placed = this.#placed.get(host.id) ?? [];
    const start = entries[0]?.index ?? 0;
    while ((placed.at(-1)?.index ?? -1) >= start) placed.pop();
    for (const entry of entries) {
      if (entry.type !== "configuration") continue;
      const before = placed.at(-1);
      this.#follows(host, before?.configuration, entry.configuration);
      if (!this.#effectsOnly && status.role === "leader" && status.term === entry.term) {
        if (before !== undefined && before.index > status.commit) {
          throw new Violation(
            "one membership change at a time",
            `${host.id} appends one at ${entry.index} while that at ${before.index} is not committed`,
            [host.id],
          );
        }
        if (host.disk.termAt(status.commit) !== status.term) {
          throw new Violation(
            "no membership change before an entry of the term is committed",
            `${host.id} appends one at ${entry.index} in term ${status.term}, committed ${status.commit}`,
            [host.id],
          );
        }
      }
      placed.push({ index: entry.index, configuration: entry.configuration });
    }
    this.#placed.set(host.id, placed);
  }

  #follows(host: Host, before: Configuration | undefined, after: Configuration): void {
    for (const { voters, learners } of membershipsOf(after)) {
      if (voters.length === 0 || voters.some((voter) => learners.includes(voter))) {
        throw new Violation(
          "a configuration has voters, and no replica is voter and learner",
          JSON.stringify(after),
          [host.id],
        );
      }
    }
    if (before === undefined) return;
    const allowed =
      before.type === "joint"
        ? after.type === "stable" && sameMembership(before.to, after)
        : after.type === "joint"
          ? sameMembership(after.from, before)
          : difference(before.voters, after.voters) <= 1;
    if (allowed) return;
    throw new Violation(
      "changes of several votes use a joint configuration",
      `${host.id} writes ${JSON.stringify(after)} after ${JSON.stringify(before)}`,
      [host.id],
    );
  }

  /**
   * Checks that a newly committed entry is stored on a quorum. The quorum may come from the configuration in
   * effect at that entry, or from a later configuration that is already in some replica's log.
   */
  deciding(host: Host, hosts: readonly Host[], entry: SimEntry): void {
    if (entry.type === "configuration") {
      this.#committed.push({ index: entry.index, configuration: entry.configuration });
      this.changes += 1;
      if (entry.configuration.type === "joint") this.joint += 1;
    }
    const holds = (id: string) =>
      hosts.some((other) => other.id === id && other.disk.holds(entry)) ||
      this.#lostDisks.get(id)?.holds(entry) === true;
    const current = this.#committed.at(-1)?.configuration;
    if (current === undefined || isQuorum(current, holds)) return;
    for (const placed of this.#placed.values()) {
      if (
        placed.some(({ index, configuration }) => index >= entry.index - 1 && isQuorum(configuration, holds))
      )
        return;
    }
    if (this.#committed.some(({ configuration }) => isQuorum(configuration, holds))) return;
    throw new Violation(
      "committed entries are on a majority",
      `${host.id} takes entry ${entry.index} of term ${entry.term} for committed`,
      [host.id],
    );
  }

  /** Checks that a replica that requests votes is a voter. */
  campaigns(host: Host): void {
    const placed = this.#placed.get(host.id);
    if (placed?.some(({ configuration }) => isVoter(configuration, host.id)) === true) return;
    throw new Violation("only a voter campaigns", host.id, [host.id]);
  }

  /** Checks that a leader steps down once its own removal is committed. */
  observed(host: Host, status: Status): void {
    if (status.role !== "leader") return;
    const newest = this.#placed.get(host.id)?.at(-1);
    if (newest === undefined || newest.index > Math.min(status.commit, host.machine.applied)) return;
    if (newest.configuration.type === "joint" || isVoter(newest.configuration, host.id)) return;
    throw new Violation("a leader without a vote steps down", `${host.id} in term ${status.term}`, [host.id]);
  }
}

function membershipsOf(configuration: Configuration): readonly Membership[] {
  return configuration.type === "stable" ? [configuration] : [configuration.from, configuration.to];
}

/** All voters and learners. */
export function membersOf(configuration: Configuration): ReadonlySet<string> {
  return new Set(membershipsOf(configuration).flatMap(({ voters, learners }) => [...voters, ...learners]));
}

export function isVoter(configuration: Configuration, id: string): boolean {
  return membershipsOf(configuration).some(({ voters }) => voters.includes(id));
}

/**
 * Checks for a quorum without using the core's implementation, so that the simulation can catch bugs in it.
 */
export function isQuorum(configuration: Configuration, agrees: (id: string) => boolean): boolean {
  return membershipsOf(configuration).every(({ voters }) => 2 * voters.filter(agrees).length > voters.length);
}

function difference(a: readonly string[], b: readonly string[]): number {
  return a.filter((id) => !b.includes(id)).length + b.filter((id) => !a.includes(id)).length;
}

function sameMembership(a: Membership, b: Membership): boolean {
  return difference(a.voters, b.voters) + difference(a.learners, b.learners) === 0;
}

function sameConfiguration(a: Configuration, b: Configuration): boolean {
  if (a.type === "stable") return b.type === "stable" && sameMembership(a, b);
  return b.type === "joint" && sameMembership(a.from, b.from) && sameMembership(a.to, b.to);
}

/**
 * One router isolate's copy of the cluster's table of tokens, and the evidence that the copy is current. It does no I/O.
 *
 * The copy is *confirmed* as of an instant if it has every change that was committed before that instant. There are two kinds of
 * evidence, and each counts from the time at which the router asked:
 *
 * - The answer to a write or a linearizable read names the version of the table. A busy router gets these anyway.
 * - A majority of the voters say that their logs have no later change. A committed change is in the logs of a majority, so one of them
 *   would have it. This needs no leader, and wakes no idle group.
 *
 * That a replica leads is no evidence, because an idle leader may have been replaced long ago. Nor is what a majority has applied,
 * because followers learn of a commit later.
 */
import type { Leadership, ReplicaName, TokenTable, TokenVersion } from "../../protocol/rpc.ts";
import type { TokenRecord } from "../../state-machine/token-records.ts";

const NEVER = Number.NEGATIVE_INFINITY;
const EMPTY: TokenVersion = { founding_id: undefined, index: 0 };

/** No change after this version was committed before `askedAt`, which is {@link NEVER} if too few replicas have answered. */
interface Evidence extends TokenVersion {
  readonly askedAt: number;
}

/** A replica has applied this version. */
interface Holder extends Evidence {
  readonly name: ReplicaName;
}

interface Heard extends Holder {
  readonly logged: number | null;
  readonly seen: Leadership;
}

/**
 * When a majority of the voters that `view` names were last asked. A replaced replica has the name of its successor, so identities count.
 * Older releases tell only names.
 */
function majorityAt(view: Leadership, answers: readonly Heard[]): number {
  const names = view.voters ?? view.members ?? [];
  const ids = view.tokens?.voters;
  const times = answers
    .filter(({ seen }) =>
      ids && seen.tokens ? ids.includes(seen.tokens.id) : names.includes(seen.name) && !seen.learner,
    )
    .map(({ askedAt }) => askedAt)
    .sort((a, b) => b - a);
  return times[Math.floor((ids ?? names).length / 2)] ?? NEVER;
}

export class TokenCopy {
  /** The requests of the isolate share their questions to the replicas by these times (`token-questions.ts`). */
  readonly question = { beganAt: NEVER, isOpen: false, failedAt: NEVER, loadingSince: NEVER };
  /** Whether the copy has ever been compared with a replica's table. */
  isLoaded = false;
  #version = EMPTY;
  #records: ReadonlyMap<string, TokenRecord> = new Map();
  #loadedAt = NEVER;
  #confirmedAt = NEVER;
  #isOutdated = false;
  readonly #heard = new Map<ReplicaName, Heard>();
  /** When each replica that takes part in no group was last asked. */
  readonly #withoutTable = new Map<ReplicaName, number>();
  #ofMajority: Evidence | undefined;
  #ofQuorumRound: Holder | undefined;

  get records(): ReadonlyMap<string, TokenRecord> {
    return this.#records;
  }

  /** Whether a replica is known to have a newer table. */
  get isOutdated(): boolean {
    return this.#isOutdated;
  }

  isConfirmedSince(instant: number): boolean {
    // Evidence from the future means that the clock was set back, and its age is unknown.
    if (this.#confirmedAt > Date.now()) {
      this.#confirmedAt = NEVER;
      this.#forgetEvidence();
    }
    return this.#confirmedAt >= instant;
  }

  /** Whether a majority has answered questions of this time or later. The copy may still have to be loaded. */
  hasMajoritySince(instant: number): boolean {
    return (this.#ofMajority?.askedAt ?? NEVER) >= instant;
  }

  /** Whether this replica has said since then that it has no table. */
  hasNoTable(name: ReplicaName, since: number): boolean {
    return (this.#withoutTable.get(name) ?? NEVER) >= since;
  }

  /** Takes the answer to a write or a linearizable read. */
  committed(name: ReplicaName, version: TokenVersion | undefined, askedAt: number): void {
    this.#ofQuorumRound = { ...(version ?? EMPTY), name, askedAt };
    this.#judge();
  }

  /** Takes a replica's own status. A replica of an older release has no tokens. One without a term takes part in no group. */
  heard(seen: Leadership, askedAt: number): void {
    const { name, term, tokens = { ...EMPTY, logged: 0 } } = seen;
    if (term === 0) this.#withoutTable.set(name, askedAt);
    if (term === 0 || askedAt < (this.#heard.get(name)?.askedAt ?? NEVER)) return;
    const { founding_id, index, logged } = tokens;
    this.#heard.set(name, { founding_id, index, logged, name, askedAt, seen });
    const foundings = new Set(Array.from(this.#heard.values(), ({ founding_id }) => founding_id));
    if (foundings.size > 1) foundings.delete(undefined);
    // A host of an earlier cluster may answer too. The cluster whose majority has answered last counts.
    this.#ofMajority = Array.from(foundings, (founding_id) => this.#evidenceOf(founding_id)).reduce((a, b) =>
      b.askedAt > a.askedAt || (b.askedAt === a.askedAt && b.index > a.index) ? b : a,
    );
    this.#judge();
  }

  /** Of the replicas that have answered since then, the one with the newest table; undefined if none has answered. */
  newestSince(instant: number): { readonly name: ReplicaName; readonly isNewer: boolean } | undefined {
    const answers = [...this.#answersOf(this.#ofMajority?.founding_id), this.#ofQuorumRound ?? []].flat();
    const [newest] = answers.filter(({ askedAt }) => askedAt >= instant).sort((a, b) => b.index - a.index);
    return newest && { name: newest.name, isNewer: newest.index > this.#version.index };
  }

  /** Applied changes are committed, so a newer table of the same cluster is always right to take. */
  load({ founding_id, index, records }: TokenTable): void {
    if (index <= this.#version.index || this.#isOfOtherCluster({ founding_id, index })) return;
    if (this.#version.index === 0) this.#confirmedAt = NEVER;
    this.#version = { founding_id, index };
    this.#records = new Map(records.map((record) => [record.sha256, record]));
    this.#loadedAt = Date.now();
    this.#judge();
  }

  #answersOf(founding_id: string | undefined): readonly Heard[] {
    return [...this.#heard.values()].filter((one) => (one.founding_id ?? founding_id) === founding_id);
  }

  #evidenceOf(founding_id: string | undefined): Evidence {
    const answers = this.#answersOf(founding_id);
    const own = this.#version.founding_id === founding_id ? this.#version.index : 0;
    const index = Math.max(own, ...answers.map((one) => one.index));
    // A replica of an older release cannot see changes of tokens in its log.
    const sure = answers.filter(
      ({ seen, logged }) => logged !== null && logged <= index && (seen.tokens !== undefined || index === 0),
    );
    // Members change one at a time, so a majority of outdated voters has one that knows newer ones.
    const newest = Math.max(...answers.map(({ seen }) => seen.members_index ?? 0));
    const times = answers.flatMap(({ seen }) =>
      (seen.members_index ?? 0) === newest ? majorityAt(seen, sure) : [],
    );
    return { founding_id, index, askedAt: Math.min(...times) };
  }

  /** A table never becomes empty again, so an empty one is of another cluster too. */
  #isOfOtherCluster({ founding_id }: TokenVersion): boolean {
    return this.#version.index > 0 && founding_id !== this.#version.founding_id;
  }

  #judge(): void {
    const all = [this.#ofMajority, this.#ofQuorumRound].filter((one) => one !== undefined);
    // An answer to a question from before the load may be older than the copy.
    if (all.some((one) => this.#isOfOtherCluster(one) && one.askedAt > this.#loadedAt)) {
      [this.#version, this.#records, this.#confirmedAt, this.isLoaded] = [EMPTY, new Map(), NEVER, false];
      this.#forgetEvidence();
      return;
    }
    this.#isOutdated = false;
    for (const one of all.filter((evidence) => !this.#isOfOtherCluster(evidence))) {
      if (one.index > this.#version.index) this.#isOutdated = true;
      else this.#confirmedAt = Math.max(this.#confirmedAt, one.askedAt);
    }
  }

  #forgetEvidence(): void {
    this.#heard.clear();
    [this.#ofMajority, this.#ofQuorumRound, this.#isOutdated] = [undefined, undefined, false];
  }
}

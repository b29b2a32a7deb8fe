/**
 * A router isolate's cache of the cluster's token table, along with the evidence that it is up to date. This
 * class does no I/O.
 *
 * The cache is *confirmed* as of a point in time if it contains every change that was committed before then.
 * There are two kinds of evidence, each dated from when the router sent its request:
 *
 * - The response to a write or linearizable read reports the table's version. A busy router gets these for
 *   free.
 * - A quorum of voters reports that their logs contain no later change. Every committed change is in a
 *   quorum's logs, so at least one of them would have it. This doesn't need a leader, and doesn't wake an
 *   idle group.
 *
 * The leader's word alone isn't enough, because an idle leader may have been replaced long ago. Neither is a
 * quorum's applied state, because followers learn about commits late.
 */
import type { Leadership, ReplicaName, TokenTable, TokenVersion } from "../../protocol/rpc.ts";
import type { TokenRecord } from "../../state-machine/token-records.ts";

const NEVER = Number.NEGATIVE_INFINITY;
const EMPTY: TokenVersion = { founding_id: undefined, index: 0 };

/**
 * Evidence that no token change newer than this version was committed before `askedAt`. If too few replicas
 * have responded, `askedAt` is {@link NEVER}.
 */
interface Evidence extends TokenVersion {
  readonly askedAt: number;
}

/** Evidence from a particular replica, which has applied this version. */
interface Holder extends Evidence {
  readonly name: ReplicaName;
}

interface Heard extends Holder {
  readonly logged: number | null;
  readonly seen: Leadership;
}

/**
 * Returns the latest time T such that a quorum of the voters in `view` has responded to queries sent at or
 * after T. We match voters by identity, because a replaced replica has the same name as its replacement.
 */
function majorityAt(view: Leadership, responses: readonly Heard[]): number {
  const ids = view.tokens?.voters ?? [];
  const times = responses
    .filter(({ seen }) => seen.tokens !== undefined && ids.includes(seen.tokens.id))
    .map(({ askedAt }) => askedAt)
    .sort((a, b) => b - a);
  return times[Math.floor(ids.length / 2)] ?? NEVER;
}

export class TokenCache {
  /**
   * The state that lets concurrent requests share their queries to the replicas. See `token-refresh.ts`.
   */
  readonly question = { beganAt: NEVER, isOpen: false, failedAt: NEVER, loadingSince: NEVER };
  /** Whether the cache has ever been compared with a replica's table. */
  isLoaded = false;
  #version = EMPTY;
  #records: ReadonlyMap<string, TokenRecord> = new Map();
  #loadedAt = NEVER;
  #confirmedAt = NEVER;
  #isOutdated = false;
  readonly #heard = new Map<ReplicaName, Heard>();
  /** The replicas that aren't part of any cluster, and when we last queried each. */
  readonly #withoutTable = new Map<ReplicaName, number>();
  #probeEvidence: Evidence | undefined;
  #commitEvidence: Holder | undefined;

  get records(): ReadonlyMap<string, TokenRecord> {
    return this.#records;
  }

  /** Whether a replica is known to have a newer table. */
  get isOutdated(): boolean {
    return this.#isOutdated;
  }

  isConfirmedSince(instant: number): boolean {
    // A confirmation in the future means that the clock was set back. We can't tell how old it is, so discard
    // it.
    if (this.#confirmedAt > Date.now()) {
      this.#confirmedAt = NEVER;
      this.#forgetEvidence();
    }
    return this.#confirmedAt >= instant;
  }

  /**
   * Whether a quorum has responded to queries sent at or after `instant`. The table itself may still need to
   * be downloaded.
   */
  hasMajoritySince(instant: number): boolean {
    return (this.#probeEvidence?.askedAt ?? NEVER) >= instant;
  }

  /** Whether this replica reported having no token table, in response to a query sent at or after `since`. */
  hasNoTable(name: ReplicaName, since: number): boolean {
    return (this.#withoutTable.get(name) ?? NEVER) >= since;
  }

  /** Records the table version from the response to a write or linearizable read. */
  committed(name: ReplicaName, version: TokenVersion | undefined, askedAt: number): void {
    this.#commitEvidence = { ...(version ?? EMPTY), name, askedAt };
    this.#evaluateEvidence();
  }

  /**
   * Records a replica's status report. A term of 0 means that the replica isn't part of any cluster.
   */
  heard(seen: Leadership, askedAt: number): void {
    const { name, term, tokens } = seen;
    if (term === 0) this.#withoutTable.set(name, askedAt);
    if (term === 0 || tokens === undefined || askedAt < (this.#heard.get(name)?.askedAt ?? NEVER)) return;
    const { founding_id, index, logged } = tokens;
    this.#heard.set(name, { founding_id, index, logged, name, askedAt, seen });
    const foundings = new Set(Array.from(this.#heard.values(), ({ founding_id }) => founding_id));
    if (foundings.size > 1) foundings.delete(undefined);
    // A host from a previous cluster may respond too. Trust the cluster whose quorum responded most recently.
    this.#probeEvidence = Array.from(foundings, (foundingId) => this.#evidenceOf(foundingId)).reduce(
      (a, b) => (b.askedAt > a.askedAt || (b.askedAt === a.askedAt && b.index > a.index) ? b : a),
    );
    this.#evaluateEvidence();
  }

  /**
   * Returns the replica with the newest table among those that have responded since `instant`, or undefined
   * if none has.
   */
  newestSince(instant: number): { readonly name: ReplicaName; readonly isNewer: boolean } | undefined {
    const responses = [
      ...this.#respondsOf(this.#probeEvidence?.founding_id),
      this.#commitEvidence ?? [],
    ].flat();
    const [newest] = responses.filter(({ askedAt }) => askedAt >= instant).sort((a, b) => b.index - a.index);
    return newest && { name: newest.name, isNewer: newest.index > this.#version.index };
  }

  /**
   * Replaces the cache with a newer table from the same cluster. That is always safe, because replicas apply
   * only committed changes.
   */
  load({ founding_id, index, records }: TokenTable): void {
    if (index <= this.#version.index || this.#isOfOtherCluster({ founding_id, index })) return;
    if (this.#version.index === 0) this.#confirmedAt = NEVER;
    this.#version = { founding_id, index };
    this.#records = new Map(records.map((record) => [record.sha256, record]));
    this.#loadedAt = Date.now();
    this.#evaluateEvidence();
  }

  #respondsOf(foundingId: string | undefined): readonly Heard[] {
    return [...this.#heard.values()].filter((one) => (one.founding_id ?? foundingId) === foundingId);
  }

  #evidenceOf(foundingId: string | undefined): Evidence {
    const responses = this.#respondsOf(foundingId);
    const own = this.#version.founding_id === foundingId ? this.#version.index : 0;
    const index = Math.max(own, ...responses.map((one) => one.index));
    // Count only replicas whose logs have no newer change.
    const sure = responses.filter(({ logged }) => logged !== null && logged <= index);
    // Use the newest membership reported. Members change one at a time, so any quorum of an outdated
    // membership includes a replica that knows of a newer one.
    const newest = Math.max(...responses.map(({ seen }) => seen.members_index ?? 0));
    const times = responses.flatMap(({ seen }) =>
      (seen.members_index ?? 0) === newest ? majorityAt(seen, sure) : [],
    );
    return { founding_id: foundingId, index, askedAt: Math.min(...times) };
  }

  /**
   * Whether a table version comes from a different cluster than the cached one. An empty table counts as
   * different if the cache isn't empty, because a cluster's table never goes back to being empty.
   */
  #isOfOtherCluster({ founding_id }: TokenVersion): boolean {
    return this.#version.index > 0 && founding_id !== this.#version.founding_id;
  }

  #evaluateEvidence(): void {
    const all = [this.#probeEvidence, this.#commitEvidence].filter((one) => one !== undefined);
    // Reset the cache if the cluster has changed. Ignore responses to queries sent before the last load,
    // which may be older than the cache.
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
    [this.#probeEvidence, this.#commitEvidence, this.#isOutdated] = [undefined, undefined, false];
  }
}

/**
 * Prevents a join from replacing a replica that is still working, or one that the invitation wasn't meant to
 * replace.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { Problem } from "../../process/problem.ts";
import { type ClusterLink, type Member, POLL_INTERVAL_MS } from "./cluster-link.ts";

/** A replica is considered dead once an active leader hasn't heard from it for this long. */
const UNRESPONSIVE_MS = 5_000;

export class Eviction {
  readonly #link: ClusterLink;
  readonly #replica: string;
  readonly #replaces: readonly string[];
  #watchedSince: number | undefined;

  /** @param replaces The replica incarnations that had this name when the invitation was created. */
  constructor(link: ClusterLink, replica: string, replaces: readonly string[]) {
    this.#link = link;
    this.#replica = replica;
    this.#replaces = replaces;
  }

  /**
   * Checks that the replicas that this join would replace are dead.
   * @param own The joining replica's incarnation, if it has started.
   * @throws {Problem} If one still responds, or isn't covered by the invitation.
   */
  async check(own?: string): Promise<void> {
    const earlier = async () =>
      (await this.#link.leaderView()).members.filter(
        ({ node_id, incarnation }) => node_id === this.#replica && incarnation !== own,
      );
    const members = await earlier();
    if (members.some(({ incarnation }) => !this.#replaces.includes(incarnation)))
      throw new Problem(
        `Another machine has become ${this.#replica} since this invitation was written. To replace that one, write a new invitation.`,
      );
    if (members.length === 0) return;
    this.#watchedSince ??= performance.now();
    await Promise.all([this.#watch(earlier, this.#watchedSince), ...members.map((one) => this.#call(one))]);
  }

  async #watch(earlier: () => Promise<readonly Member[]>, since: number): Promise<void> {
    for (; ; await sleep(POLL_INTERVAL_MS)) {
      const watchedMs = performance.now() - since;
      const heard = (await earlier()).find(
        ({ role, last_contact_ms_ago }) =>
          role === "leader" || (last_contact_ms_ago ?? watchedMs) < watchedMs,
      );
      if (heard !== undefined) throw this.#stillRespondingError(heard);
      if (watchedMs >= UNRESPONSIVE_MS) return;
    }
  }

  /** Contacts the replica directly, in case it is partitioned only from the leader. */
  async #call(member: Member): Promise<void> {
    const at = { name: member.node_id, address: member.address ?? "" };
    const introduction = await this.#link.introduction(at).catch(() => undefined);
    if (introduction?.incarnation === member.incarnation) throw this.#stillRespondingError(member);
  }

  #stillRespondingError({ address }: Member): Problem {
    return new Problem(
      `${this.#replica} still responds at ${address}, so it was not replaced. To replace it, run \`sudo systemctl disable --now troika\` there, and rerun the command. To add a host, invite it under another name.`,
    );
  }
}

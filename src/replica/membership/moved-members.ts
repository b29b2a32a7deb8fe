/**
 * Detects members whose hosts have changed address.
 *
 * A member has a recorded address in the log and a configured address in `host.json`. Either may be outdated,
 * and during a migration they can point to two different replicas with the same name. So we use the recorded
 * address, unless the member doesn't respond there and the same incarnation responds at the configured
 * address.
 *
 * The leader then records the new address in the log, so that routers and hosts with an outdated `host.json`
 * learn it too.
 */
import { idOf, nameOf } from "../../protocol/replica-id.ts";
import type { Introduction } from "../bootstrap.ts";

export interface MovedMembersOptions {
  readonly id: string;
  /** The addresses in `host.json`, by name. */
  readonly configured: ReadonlyMap<string, string>;
  readonly recorded: (member: string) => string | undefined;
  readonly introductionAt: (member: string, address: string) => Promise<Introduction | undefined>;
  /** Proposes the new address, if this replica is the leader. */
  readonly record: (member: string, address: string) => Promise<unknown>;
  readonly log: (text: string) => void;
}

export class MovedMembers {
  readonly #options: MovedMembersOptions;
  /** The outdated recorded address of each member that has moved. */
  readonly #oldAddresses = new Map<string, string | undefined>();
  readonly #recording = new Set<string>();

  constructor(options: MovedMembersOptions) {
    this.#options = options;
  }

  /**
   * Returns a moved member's new address. This override applies only until the address in the log changes.
   */
  addressOf(member: string): string | undefined {
    if (!this.#oldAddresses.has(member)) return undefined;
    if (this.#oldAddresses.get(member) === this.#options.recorded(member)) return this.#alternativeOf(member);
    this.#oldAddresses.delete(member);
    return undefined;
  }

  /** Checks whether any of these unresponsive members has moved to its configured address. */
  async search(unresponsive: readonly string[]): Promise<void> {
    await Promise.all(unresponsive.map((member) => this.#lookFor(member)));
    for (const member of this.#oldAddresses.keys()) this.#record(member, this.addressOf(member));
  }

  /**
   * Handles a peer's report that it reached us at a new address. This is the only way for a leader to learn
   * that its own recorded address is outdated.
   */
  foundAt(address: string): void {
    const { id } = this.#options;
    if (address === this.#alternativeOf(id)) this.#record(id, address);
  }

  /** Returns the member's configured address, if the log records a different URL. */
  #alternativeOf(member: string): string | undefined {
    const recorded = this.#options.recorded(member);
    const configured = this.#options.configured.get(nameOf(member));
    return recorded?.includes(":") === true && recorded !== configured ? configured : undefined;
  }

  async #lookFor(member: string): Promise<void> {
    const { recorded, introductionAt, log } = this.#options;
    const [oldAddress, address] = [recorded(member), this.#alternativeOf(member)];
    if (oldAddress === undefined || address === undefined) return;
    const isAbsent = async (at: string): Promise<boolean> => {
      const introduction = await introductionAt(member, at);
      return introduction === undefined || idOf(introduction) !== member;
    };
    // Recheck the old address too, because a member that was only paused may now respond at both.
    if ((await isAbsent(address)) || !(await isAbsent(oldAddress))) {
      this.#oldAddresses.delete(member);
      return;
    }
    if (!this.#oldAddresses.has(member))
      log(`peers: ${nameOf(member)} has moved from ${oldAddress} to ${address}`);
    this.#oldAddresses.set(member, oldAddress);
  }

  #record(member: string, address: string | undefined): void {
    if (address === undefined || this.#recording.has(member)) return;
    this.#recording.add(member);
    void this.#options.record(member, address).finally(() => this.#recording.delete(member));
  }
}

/**
 * Who this replica is, and which group it belongs to. A replica without a group asks the others, and does what bootstrap.ts decides.
 * Each decision is stored before other replicas are told.
 */

import { type Configuration, replicaNames } from "../../config/configuration.ts";
import { hostFounding } from "../../protocol/host-founding.ts";
import { decode, encode } from "../../protocol/json-text.ts";
import { idOf, incarnationOf, nameOf } from "../../protocol/replica-id.ts";
import type { Unavailable } from "../../protocol/rpc.ts";
import { checkVersion, VERSIONS } from "../../protocol/versions.ts";
import { RULES_VERSION } from "../../state-machine/rules.ts";
import { bootstrapStep, type Founding, type Introduction } from "../bootstrap.ts";
import type { FoundingMessage } from "../peers/calls.ts";
import type { PeerTransport } from "../peers/transport.ts";
import type { Store } from "../storage/store.ts";
import type { JoinedMarker } from "./joined-marker.ts";

const CALL_TIMEOUT_MS = 2000;

export interface IdentityOptions {
  readonly name: string;
  readonly configuration: Configuration;
  readonly store: Store;
  /** The jurisdiction of this object. */
  readonly jurisdiction: string | undefined;
  /** Why no group of this name may be founded here. Rejects if that cannot be found out now. */
  readonly claim: () => Promise<string | undefined>;
  /** Only a host has a marker. */
  readonly marker: JoinedMarker | undefined;
  readonly transport: PeerTransport;
  readonly now: () => number;
  /** An operator has isolated or stopped this replica. */
  readonly silenced: () => boolean;
  /** The replica has just become a member of a group. */
  readonly joined: () => void;
  readonly log: (text: string) => void;
}

interface Waiting {
  readonly code: "not-founded" | "storage-lost" | "removed";
  readonly reason: string;
}

export class Identity {
  readonly #options: IdentityOptions;
  readonly incarnation: string;
  #founding: Founding | undefined;
  /** Why this replica is not a member of the group. */
  #waiting: Waiting = {
    code: "not-founded",
    reason: "the cluster is bootstrapping",
  };
  #discovering = false;
  #discoveredAt = Number.NEGATIVE_INFINITY;
  /** Incarnations that were sent the founding, and when they may be sent it again. */
  readonly #informed = new Map<string, number>();

  /** In its first event a replica stores its name and a random incarnation. */
  constructor(options: IdentityOptions) {
    this.#options = options;
    const { name, store, log, jurisdiction } = options;
    this.#setFounding(store.state("founding"));
    let identity = store.state("identity");
    if (!identity) {
      const bytes = crypto.getRandomValues(new Uint8Array(8));
      const incarnation = Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
      identity = { v: VERSIONS.tables.newest, name, incarnation, ...(jurisdiction && { jurisdiction }) };
      store.setState("identity", identity);
      log(`bootstrap: new replica incarnation=${incarnation}`);
    }
    this.incarnation = identity.incarnation;
    if (options.configuration.hosts?.own !== undefined) hostFounding.incarnation = this.incarnation;
    const former = store.state("former");
    if (former && !this.#founding) {
      const reason =
        `removed: this replica was part of cluster ${former.founding_id} as incarnation ${former.incarnation}; ` +
        "an operator can add it again";
      this.#waiting = { code: "removed", reason };
    }
  }

  get founding(): Founding | undefined {
    return this.#founding;
  }

  #setFounding(founding: Founding | undefined): void {
    this.#founding = founding;
    if (this.#options.configuration.hosts?.own !== undefined) hostFounding.id = founding?.founding_id;
  }

  /** Whether this replica knows that it was removed from a group, or has lost its storage. */
  get wasMember(): boolean {
    return this.#waiting.code !== "not-founded";
  }

  /** This replica's Raft identity. */
  get id(): string {
    return idOf({ name: this.#options.name, incarnation: this.incarnation });
  }

  /** The answer to requests while this replica is not a member of the group. */
  get declined(): Unavailable {
    return {
      type: "unavailable",
      code: this.#waiting.code,
      detail: this.#waiting.reason,
      retry_after_ms: this.#options.configuration.recovery_retry_ms,
    };
  }

  get introduction(): Introduction {
    const { name } = this.#options;
    return {
      v: VERSIONS.messages.newest,
      name,
      incarnation: this.incarnation,
      rules: RULES_VERSION,
      ...(this.#founding ? { founding: this.#founding } : {}),
    };
  }

  /** Asks the others who they are, at most once per retry interval. The first replica repeats it until the group is founded. */
  async discoverPeers(): Promise<void> {
    const { name, configuration, now, silenced } = this.#options;
    const { recovery_retry_ms } = configuration;
    // A founding never changes, so a replica that has lost its storage or was removed learns nothing new.
    const decided = this.#founding !== undefined || this.#waiting.code !== "not-founded";
    if (decided || this.#discovering || silenced() || now() - this.#discoveredAt < recovery_retry_ms) return;
    this.#discovering = true;
    this.#discoveredAt = now();
    const names = replicaNames(configuration);
    const answers = await Promise.all(this.#others.map((other) => this.#introductionOf(other)));
    // The refusal is null if it could not be checked.
    const refusal = await this.#refusalToFound().catch(() => null);
    this.#discovering = false;
    // Another replica may have sent the founding meanwhile.
    if (this.#founding || this.#waiting.code !== "not-founded") return;
    if (silenced()) {
      this.#discoveredAt = Number.NEGATIVE_INFINITY;
      return;
    }
    if (refusal) return this.#wait(refusal.code, refusal.reason);
    if (refusal === undefined) this.#decide(answers.flatMap((answer) => answer ?? []));
    const goesOn = !this.#founding && this.#waiting.code === "not-founded" && name === names[0];
    if (goesOn) setTimeout(() => void this.discoverPeers(), recovery_retry_ms + 1);
  }

  /** The replicas that may know a founding. A host that was added later is no founder, but it is one of them. */
  get #others(): readonly string[] {
    const { name, configuration } = this.#options;
    const names = replicaNames(configuration);
    const added = configuration.hosts?.own === undefined ? [] : configuration.addresses.keys();
    return [...new Set([...names, ...added])].filter((other) => other !== name);
  }

  /** Why this replica must not found the group. Rejects if that cannot be found out now. */
  async #refusalToFound(): Promise<Waiting | undefined> {
    const { name, configuration, marker, claim } = this.#options;
    const isFounder = name === replicaNames(configuration)[0];
    // The last host of a cluster that has shrunk can have any name, and no peer can tell it about its loss.
    const isAlone = isFounder ? configuration.replicas === 1 : configuration.addresses.size === 1;
    if (isAlone && (await marker?.exists())) {
      const reason =
        `storage lost: this host's database is missing or empty, although it was part of the cluster ${configuration.cluster_id}. ` +
        "Check that its disk is mounted. If the data is gone, restore the cluster from a backup, or replace this host if other hosts still have a quorum: see docs/disaster.md";
      return { code: "storage-lost", reason };
    }
    if (!isFounder) return undefined;
    if (await marker?.isInvited()) {
      const reason =
        "this host was invited to an existing cluster, so it won't bootstrap a new one. Rerun `troika hosts install` with an invitation, " +
        "or restore the cluster if it has lost quorum: see docs/hosts.md";
      return { code: "storage-lost", reason };
    }
    const reason = await claim();
    return reason === undefined ? undefined : { code: "not-founded", reason };
  }

  /** A member of a group has sent the founding of that group. */
  receiveFounding({ known_as, ...founding }: FoundingMessage): void {
    checkVersion("messages", "the bootstrap record", founding);
    if (this.#waiting.code === "removed" || this.#founding) return;
    // A sole founder would conclude that its own cluster has no founding, whatever its marker says.
    if (founding.cluster_id !== this.#options.configuration.cluster_id) return;
    const founder = founding.members.some((member) => member.name === this.#options.name);
    // The founding does not name a replica that was added later, but the members know it.
    if (known_as !== undefined && known_as !== this.incarnation && !founder) this.#lost(known_as);
    else this.#decide([{ v: VERSIONS.messages.newest, name: "", incarnation: "", founding }]);
  }

  /** The leader adds this replica to the group. */
  join(founding: Founding): void {
    if (!this.#founding) this.#adopt(founding, "joined");
  }

  /** Sends the founding to a replica that was called as `id` and has no configuration. If it has another incarnation, it learns that it has lost its storage. */
  async inform(id: string, incarnation: string): Promise<void> {
    const { configuration, transport, now, silenced, log } = this.#options;
    const founding = this.#founding;
    const again = this.#informed.get(incarnation);
    if (!founding || silenced() || (again !== undefined && now() < again)) return;
    const name = nameOf(id);
    const known_as = incarnationOf(id);
    const lost = known_as !== incarnation;
    if (lost && again === undefined) {
      log(
        `bootstrap: ${name} reports incarnation ${incarnation}, but the cluster knows it as ${known_as}, so it lost its storage`,
      );
    }
    this.#informed.set(incarnation, now() + configuration.recovery_retry_ms);
    const message: FoundingMessage = { ...founding, v: VERSIONS.messages.newest, known_as };
    try {
      await transport.ask(id, "/peer/found", encode(message), CALL_TIMEOUT_MS);
      // A replica that has lost its storage needs to hear it only once.
      if (lost) this.#informed.set(incarnation, Number.POSITIVE_INFINITY);
    } catch {
      // It is sent again when that replica next answers that it has no configuration.
    }
  }

  async #introductionOf(name: string): Promise<Introduction | undefined> {
    try {
      const answer = await this.#options.transport.ask(name, "/peer/hello", encode({}), CALL_TIMEOUT_MS);
      const introduction = decode(answer);
      checkVersion("messages", `introduction of ${name}`, introduction);
      return introduction;
    } catch {
      // The founding waits for this replica, and health says so.
      return undefined;
    }
  }

  #decide(answers: readonly Introduction[]): void {
    if (this.#founding) return;
    const { name, configuration } = this.#options;
    const { cluster_id } = configuration;
    const self = { name, incarnation: this.incarnation, cluster_id };
    const decision = bootstrapStep(self, replicaNames(configuration), answers, this.#others);
    switch (decision.type) {
      case "wait":
        this.#wait("not-founded", decision.reason);
        break;
      case "lost":
        this.#lost(decision.known_as);
        break;
      case "adopt":
        this.#adopt(decision.founding, "joined");
        break;
      case "found": {
        const founding = {
          v: VERSIONS.messages.newest,
          cluster_id,
          founding_id: crypto.randomUUID(),
          members: decision.members,
          rules: Math.min(RULES_VERSION, ...answers.map(({ rules = 1 }) => rules)),
        };
        // The founding is stored first: the platform then delays the messages to the others until the write is durable.
        this.#adopt(founding, "founded");
        for (const member of decision.members) {
          if (member.name !== name) void this.inform(idOf(member), member.incarnation);
        }
        break;
      }
    }
  }

  #lost(known_as: string): void {
    this.#wait(
      "storage-lost",
      `storage lost: the cluster knows this replica as incarnation ${known_as}, ` +
        "but its log is gone; an operator must replace it",
    );
  }

  #wait(code: Waiting["code"], reason: string): void {
    if (this.#waiting.reason !== reason) this.#options.log(`bootstrap: ${reason}`);
    this.#waiting = { code, reason };
  }

  #adopt(founding: Founding, how: "joined" | "founded"): void {
    const { store, joined, log } = this.#options;
    store.setState("founding", founding);
    this.#setFounding(founding);
    log(`bootstrap: ${how} founding_id=${founding.founding_id} members=${founding.members.length}`);
    joined();
  }
}

/**
 * A Raft group with instant message delivery. The test decides which messages are dropped and when time
 * passes. For groups with random faults, see `test/raft/simulation`.
 */
import type { Configuration } from "../../../src/raft/index.ts";
import { type Overrides, Replica, type TestMessage, TIMING } from "./replica.ts";

const MAX_MESSAGES = 10_000;

export class Group {
  readonly replicas = new Map<string, Replica>();
  /** Returns true for the messages that the network should drop. */
  loses: (message: TestMessage) => boolean = () => false;
  readonly sent: TestMessage[] = [];
  now = 0;
  readonly #configuration: Configuration;
  readonly #overridesOf: (id: string) => Overrides;

  constructor(configuration: Configuration, overrides: Overrides | ((id: string) => Overrides) = {}) {
    this.#configuration = configuration;
    this.#overridesOf = typeof overrides === "function" ? overrides : () => overrides;
    const { voters, learners } = configuration.type === "stable" ? configuration : configuration.from;
    for (const id of [...voters, ...learners]) this.join(id, configuration);
  }

  /** Starts a replica with an empty log. Without a `configuration`, it waits for the leader to add it. */
  join(id: string, configuration?: Configuration): Replica {
    const replica = new Replica(id, { configuration }, { ...this.#overridesOf(id), now: this.now });
    this.replicas.set(id, replica);
    return replica;
  }

  get(id: string): Replica {
    const replica = this.replicas.get(id);
    if (replica === undefined) throw new Error(`there is no ${id} among ${[...this.replicas.keys()]}`);
    return replica;
  }

  get configuration(): Configuration {
    return this.#configuration;
  }

  /** The leader of the newest term. */
  get leader(): Replica | undefined {
    const leaders = [...this.replicas.values()].filter(({ status }) => status.role === "leader");
    return leaders.sort((a, b) => b.status.term - a.status.term)[0];
  }

  /** Delivers `messages`, and all messages that are sent in response. */
  deliver(messages: readonly TestMessage[]): void {
    const queue = [...messages];
    for (let count = 0; queue.length > 0; count += 1) {
      if (count === MAX_MESSAGES) throw new Error(`there is no end to it: ${JSON.stringify(queue[0])}`);
      const message = queue.shift();
      if (message === undefined) break;
      this.sent.push(message);
      if (!this.loses(message)) queue.push(...(this.replicas.get(message.to)?.step(message) ?? []));
    }
  }

  /** Processes every replica's pending batches, and delivers the resulting messages. */
  settle(): void {
    for (const replica of this.replicas.values()) this.deliver(replica.pump());
  }

  /** Advances all clocks in steps of at most a heartbeat interval. */
  pass(duration: number): void {
    const end = this.now + duration;
    while (this.now < end) {
      this.now = Math.min(end, this.now + TIMING.heartbeatInterval);
      for (const replica of this.replicas.values()) this.deliver(replica.tick(this.now));
    }
  }

  /** Partitions `ids` from the other replicas by dropping all messages between them. */
  isolate(...ids: readonly string[]): void {
    this.loses = ({ from, to }) => ids.includes(from) !== ids.includes(to);
  }

  heal(): void {
    this.loses = () => false;
  }

  /** Makes `id` campaign, and throws unless it wins. The other replicas must not have an active leader. */
  elect(id: string): Replica {
    const replica = this.get(id);
    replica.raft.campaign();
    this.deliver(replica.pump());
    if (replica.status.role !== "leader") throw new Error(`${id} was not elected`);
    return replica;
  }
}

/**
 * The simulated network. Raft messages, bootstrap messages and snapshot transfers all share the same links.
 */
import type { Message } from "../../../src/raft/index.ts";
import type { Environment } from "./environment.ts";
import type { Host } from "./host.ts";
import { Links } from "./links.ts";
import type { Command } from "./state-machine.ts";
import { describe } from "./transcript.ts";

/** The direction in which a partition drops messages: out of the isolated group, into it, or both. */
export const DIRECTIONS = ["both", "both", "both", "both", "out", "in"] as const;
export type Direction = (typeof DIRECTIONS)[number];

/** The duration of a snapshot transfer, as a multiple of the message delay. */
const IMAGE_FACTOR = 8;

export class Network {
  readonly #environment: Environment;
  readonly #hosts: readonly Host[];
  readonly #links: Links;
  /** While this is set, the network drops all requests or all responses. */
  muted: "requests" | "responses" | undefined;

  constructor(environment: Environment, hosts: readonly Host[]) {
    this.#environment = environment;
    this.#hosts = hosts;
    this.#links = new Links(
      environment.randomSeed,
      environment.schedule,
      () => environment.faultRates,
      environment.figures,
    );
  }

  cut(from: Host, to: Host): void {
    this.#links.cut(from.name, to.name);
    this.#environment.figures.linksCut += 1;
  }

  slow(from: Host, to: Host, by: number): void {
    this.#links.slow(from.name, to.name, by);
    if (by > 0) this.#environment.figures.slowLinks += 1;
  }

  /** Cuts the links between `group` and the others. */
  isolate(group: readonly Host[], direction: Direction): void {
    const { figures } = this.#environment;
    if (direction === "both") figures.partitions += 1;
    else figures.oneWayPartitions += 1;
    for (const inside of group) {
      for (const outside of this.#hosts) {
        if (group.includes(outside)) continue;
        if (direction !== "in") this.cut(inside, outside);
        if (direction !== "out") this.cut(outside, inside);
      }
    }
  }

  heal(): void {
    const { transcript, schedule } = this.#environment;
    transcript.note(schedule.now, 70, 0, () => "all links work again");
    this.#links.heal();
    this.muted = undefined;
  }

  send(from: Host, message: Message<Command>, delay: number): void {
    const to = this.#hosts.find((host) => host.id === message.to);
    // The recipient doesn't exist, or has a new ID because it lost its disk.
    if (to === undefined) return;
    if (message.type === "snapshot-offer") {
      this.#sendImage(from, to, message, delay);
      return;
    }
    const { knobs, schedule } = this.#environment;
    if (knobs.handling === "frozen") freeze(message);
    const carried =
      knobs.handling === "text" ? (JSON.parse(JSON.stringify(message)) as typeof message) : message;
    const arrive = () => {
      if (to.id === message.to) to.event((raft) => this.#step(raft, carried, to));
    };
    if (!this.#isMuted(message) && this.carry(from, to, arrive, delay)) return;
    if (this.#links.random(from.name, to.name).chance(0.1)) {
      schedule.after(20, () => from.event((raft) => raft.reportUnreachable(message.to)));
    }
  }

  /** Sends a message, and calls `arrive` when it is delivered. Returns false if it is dropped right away. */
  carry(from: Host, to: Host, arrive: () => void, delay = 0): boolean {
    return this.#links.carry(from.name, to.name, arrive, delay);
  }

  #isMuted({ type }: Message<Command>): boolean {
    if (this.muted === undefined || (this.muted === "responses") !== type.endsWith("-response")) return false;
    const { figures } = this.#environment;
    figures.sent += 1;
    figures.dropped += 1;
    return true;
  }

  #step(raft: { step(message: Message<Command>): void }, message: Message<Command>, to: Host): void {
    to.note(2, () => `      ${describe(message)}`);
    raft.step(message);
  }

  /** Transfers a snapshot, then passes the snapshot offer to the receiver's Raft core. */
  #sendImage(
    from: Host,
    to: Host,
    message: Extract<Message<Command>, { readonly type: "snapshot-offer" }>,
    delay: number,
  ): void {
    const { faultRates, schedule } = this.#environment;
    const random = this.#links.random(from.name, to.name);
    const image = from.disk.image(message.snapshot.handle);
    const fromLife = from.life;
    let reported = false;
    const report = (result: "delivered" | "failed") => {
      if (reported || from.life !== fromLife) return;
      reported = true;
      from.event((raft) => raft.reportSnapshot(message.to, result));
    };
    const { life } = to;
    const time = delay + IMAGE_FACTOR * random.between(...faultRates.delay);
    const wholly = image !== undefined && !random.chance(4 * faultRates.loss);
    this.carry(
      from,
      to,
      () => {
        if (!wholly || to.raft === undefined || to.life !== life || to.id !== message.to) return;
        to.note(3, () => `      ${describe(message)}`);
        to.receiveOffer(message, image);
        this.carry(to, from, () => report("delivered"));
      },
      time,
    );
    // The core must always learn the result, so report a failure if delivery isn't confirmed in time.
    schedule.after(time + 300, () => report("failed"));
  }
}

/** Freezes a message to catch mutations, since the sender and receiver share its objects. */
function freeze(message: Message<unknown>): void {
  Object.freeze(message);
  if (message.type !== "append-request") return;
  Object.freeze(message.entries);
  for (const entry of message.entries) Object.freeze(entry);
}

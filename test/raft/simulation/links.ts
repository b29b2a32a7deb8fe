/**
 * One-way network links between simulated processes, each with its own random stream. A link can drop,
 * duplicate, delay and reorder messages, and can be slow or down.
 */
import { Random, streamOf } from "./random.ts";
import type { Schedule } from "./schedule.ts";

/** A link's fault rates. Probabilities are between 0 and 1, and times are in milliseconds. */
export interface LinkFaults {
  readonly loss: number;
  readonly repetition: number;
  readonly delay: readonly [min: number, max: number];
  /** Probability that a message takes ten times as long. */
  readonly overtaken: number;
}

interface Link {
  readonly random: Random;
  isCut: boolean;
  /** Additional delay in milliseconds. */
  slowness: number;
  /** The sequence number of the last message sent. `arrived` is the highest one received. */
  sent: number;
  arrived: number;
}

/** Counters for all messages. */
export interface Traffic {
  sent: number;
  dropped: number;
  repeated: number;
  /** The number of messages that arrived out of order. */
  overtaken: number;
}

const MAX_COPIES = 3;
/** Some duplicates take this many times the normal delay. */
const LATE_FACTOR = 50;

export class Links {
  readonly #seed: number;
  readonly #schedule: Schedule;
  readonly #faultRates: () => LinkFaults;
  readonly #traffic: Traffic;
  readonly #links = new Map<string, Map<string, Link>>();

  constructor(seed: number, schedule: Schedule, faultRates: () => LinkFaults, traffic: Traffic) {
    this.#seed = seed;
    this.#schedule = schedule;
    this.#faultRates = faultRates;
    this.#traffic = traffic;
  }

  cut(from: string, to: string): void {
    this.#link(from, to).isCut = true;
  }

  slow(from: string, to: string, by: number): void {
    this.#link(from, to).slowness = by;
  }

  heal(): void {
    for (const links of this.#links.values()) {
      for (const link of links.values()) {
        link.isCut = false;
        link.slowness = 0;
      }
    }
  }

  /** The random stream of a link. */
  random(from: string, to: string): Random {
    return this.#link(from, to).random;
  }

  /**
   * Sends a message, and calls `arrive` for each copy that is delivered. Returns false if it is dropped right
   * away.
   */
  carry(from: string, to: string, arrive: () => void, delay = 0): boolean {
    const link = this.#link(from, to);
    const { random } = link;
    const faultRates = this.#faultRates();
    const traffic = this.#traffic;
    traffic.sent += 1;
    link.sent += 1;
    const number = link.sent;
    if (link.isCut || random.chance(faultRates.loss)) {
      traffic.dropped += 1;
      return false;
    }
    let copies = 1;
    while (copies < MAX_COPIES && random.chance(faultRates.repetition)) copies += 1;
    traffic.repeated += copies - 1;
    for (let copy = 0; copy < copies; copy += 1) {
      const late = random.chance(faultRates.overtaken)
        ? 10
        : copy > 0 && random.chance(0.1)
          ? LATE_FACTOR
          : 1;
      const way = random.between(...faultRates.delay) * late + random.next() + link.slowness;
      this.#schedule.after(delay + way, () => {
        // Messages that were in flight when a link broke can still arrive.
        if (link.isCut && random.chance(0.5)) {
          traffic.dropped += 1;
          return;
        }
        if (number < link.arrived) traffic.overtaken += 1;
        else link.arrived = number;
        arrive();
      });
    }
    return true;
  }

  #link(from: string, to: string): Link {
    let links = this.#links.get(from);
    if (links === undefined) {
      links = new Map();
      this.#links.set(from, links);
    }
    let link = links.get(to);
    if (link === undefined) {
      const random = new Random(streamOf(this.#seed, `link from ${from} to ${to}`), this.#schedule);
      link = { random, isCut: false, slowness: 0, sent: 0, arrived: 0 };
      links.set(to, link);
    }
    return link;
  }
}

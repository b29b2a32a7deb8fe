/**
 * The memory that one request's body takes, from the isolate's budgets (see config/memory.ts).
 *
 * A large body first waits for space for its bytes, and then every body waits for space for its parsed form. No
 * request waits for these in the other order, so requests can't end up waiting for each other.
 */
import type { Configuration } from "../../config/configuration.ts";
import { BODY_LIMITS, type BodyLimits, HOST_BODY_LIMITS, isHost } from "../../config/memory.ts";
import { Budget, Share } from "./memory-budget.ts";

/** A body up to this size is read without waiting. */
export const SMALL_BYTES_MAX = 64 * 1_024;
/** What a request weighs apart from its body. */
const REQUEST_WEIGHT = 1_024;
/** A body up to this weight isn't worth a timer. If its request is slow, the share simply expires. */
const LIGHT_WEIGHT_MAX = 4 * 1_024;
/** The heaviest bodies run one at a time instead of being rejected. They leave this much for completions. */
const SPARE_WEIGHT = 1_048_576;
/** What a long poll weighs while a replica holds it. It takes about 20 kB. */
const WAIT_WEIGHT = 10_000;
/** Long polls leave this much of `parked` for bodies. */
const PARKED_SPARE_WEIGHT = 512 * 1_024;
/** How long a request may sleep while its body is in other requests' way. */
const UNPARKED_SLEEP_MS = 1_000;

const EMPTY = new Uint8Array();

export type Budgets = Readonly<Record<keyof BodyLimits, Budget>>;

export function createBudgets({ received, large, small, light, parked }: BodyLimits): Budgets {
  return {
    received: new Budget(received),
    large: new Budget(large),
    small: new Budget(small),
    light: new Budget(light),
    parked: new Budget(parked),
  };
}

/** Collects chunks in one buffer, because a list of tiny chunks would take far more memory. */
export class GrowingBuffer {
  #buffer = EMPTY;
  #length = 0;

  get bytes(): Uint8Array {
    return this.#buffer.subarray(0, this.#length);
  }

  /** Adds a chunk. The buffer grows beyond `expected` bytes only if its content does. */
  append(chunk: Uint8Array, expected: number): void {
    const length = this.#length + chunk.length;
    if (length > this.#buffer.length) {
      const larger = new Uint8Array(length > expected ? 2 * length : Math.min(2 * length, expected));
      larger.set(this.#buffer);
      this.#buffer = larger;
    }
    this.#buffer.set(chunk, this.#length);
    this.#length = length;
  }

  clear(): void {
    this.#buffer = EMPTY;
    this.#length = 0;
  }
}

export class BodyMemory {
  readonly #budgets: Budgets;
  readonly #isWorker: boolean;
  #shares: Share[] = [];
  #parsed: Share | undefined;

  constructor(budgets: Budgets, isWorker: boolean) {
    this.#budgets = budgets;
    this.#isWorker = isWorker;
  }

  /**
   * Collects a body that may be large.
   *
   * @param read Returns the next chunk, or undefined at the end.
   * @param size If no size was announced, `max` is reserved as soon as the body turns out to be large.
   */
  async receive(
    read: () => Promise<Uint8Array | undefined>,
    { announced, max }: { readonly announced: number | undefined; readonly max: number },
    buffer = new GrowingBuffer(),
  ): Promise<Uint8Array | "too-large" | "too-busy"> {
    const share = this.#share("received", announced ?? max);
    const begin = async (): Promise<boolean> => {
      if (!(await share.take())) return false;
      share.beginUpload(() => buffer.clear());
      return true;
    };
    if (announced !== undefined && !(await begin())) return "too-busy";
    let received = 0;
    for (let chunk = await read(); chunk !== undefined; chunk = await read()) {
      received += chunk.length;
      if (received > max) return "too-large";
      if (share.upload === undefined && received > SMALL_BYTES_MAX && !(await begin())) return "too-busy";
      if (share.upload !== undefined && !share.receive(received)) return "too-busy";
      buffer.append(chunk, announced ?? max);
    }
    return share.upload === undefined || share.endUpload() ? buffer.bytes : "too-busy";
  }

  /** Waits for the memory to parse a body of `bytes`, and to process it. Returns false if there is none. */
  weigh(bytes: number, weight: number): Promise<boolean> {
    const total = REQUEST_WEIGHT + weight;
    if (total <= LIGHT_WEIGHT_MAX) {
      this.#parsed = this.#share("light", total);
      return this.#parsed.take();
    }
    const kind = bytes > SMALL_BYTES_MAX ? "large" : "small";
    this.#parsed = this.#share(kind, Math.min(total, this.#budgets[kind].bytesMax - SPARE_WEIGHT));
    return this.#keep(this.#parsed);
  }

  /** Waits to run alone, like the heaviest bodies, before a handler loads much more than its body. */
  weighAsHeaviest(): Promise<boolean> {
    if (this.#parsed?.bytes === this.#budgets.large.bytesMax - SPARE_WEIGHT) return Promise.resolve(true);
    this.#parsed?.release();
    return this.weigh(Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY);
  }

  /** Waits for space for `bytes` that are never parsed as a whole. Returns false if there is none. */
  reserve(bytes: number): Promise<boolean> {
    return this.#keep(this.#share("received", bytes));
  }

  /**
   * Moves the body out of other requests' way, before a handler sleeps or computes for long. Returns false if too
   * many others have done so. The body then stays where it was.
   */
  park(): boolean {
    const weight = this.#parsed?.bytes ?? 0;
    const share =
      weight > LIGHT_WEIGHT_MAX ? new Share(this.#budgets.parked, weight, this.#isWorker) : undefined;
    if (share?.tryTake() === false) return false;
    this.release();
    share?.keep();
    if (share !== undefined) this.#shares.push(share);
    return true;
  }

  /** Parks the body before a long poll, and returns how long that may last. Its client polls if it ends early. */
  sleepMs(wantedMs: number): number {
    return wantedMs > 0 && this.park() ? wantedMs : Math.min(wantedMs, UNPARKED_SLEEP_MS);
  }

  /** Counts a long poll at a replica as parked. Returns false if there is no space for it. */
  parkWait(): boolean {
    const withSpare = new Share(this.#budgets.parked, WAIT_WEIGHT + PARKED_SPARE_WEIGHT, this.#isWorker);
    if (!withSpare.tryTake()) return false;
    withSpare.release();
    const share = this.#share("parked", WAIT_WEIGHT);
    const isTaken = share.tryTake();
    if (isTaken) share.keep();
    return isTaken;
  }

  release(): void {
    for (const share of this.#shares) share.release();
    this.#shares = [];
  }

  async #keep(share: Share): Promise<boolean> {
    const isTaken = await share.take();
    if (isTaken) share.keep();
    return isTaken;
  }

  #share(kind: keyof Budgets, bytes: number): Share {
    const share = new Share(this.#budgets[kind], bytes, this.#isWorker);
    this.#shares.push(share);
    return share;
  }
}

const budgets = createBudgets(BODY_LIMITS);
const hostBudgets = createBudgets(HOST_BODY_LIMITS);

/** Returns a request's part of this isolate's budgets, which is empty until it reads its body. */
export function bodyMemory(configuration: Configuration, isWorker: boolean): BodyMemory {
  return new BodyMemory(isHost(configuration) ? hostBudgets : budgets, isWorker);
}

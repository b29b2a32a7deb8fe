/**
 * Processes the Raft core's batches in the order that {@link Ready} requires, and can crash between any two
 * steps.
 *
 * An *ungated* host waits for the disk before it reports a batch as durable. A *gated* host reports it
 * immediately, but holds back all later messages until it really is durable, like a Durable Object's output
 * gate.
 */
import type { Message, Raft, Ready, Status } from "../../../src/raft/index.ts";
import type { Environment } from "./environment.ts";
import type { Host } from "./host.ts";
import type { SendResponse } from "./pending-requests.ts";
import type { Random } from "./random.ts";
import { type Command, Machine } from "./state-machine.ts";
import { describe } from "./transcript.ts";
import { Violation } from "./violation.ts";

/** Messages and notifications that are held until the first `writes` writes are durable. */
interface Held {
  readonly writes: number;
  /** The batch to be reported as durable. */
  readonly sequence?: number;
  readonly messages?: readonly Message<Command>[];
  readonly ready?: Ready<Command>;
  readonly answers?: readonly SendResponse[];
  readonly status?: Status;
  readonly then?: () => void;
}

/** Where in a batch a process can crash: before sending, before writing, after writing, once durable. */
export const CRASH_POINTS = [0, 1, 2, 3] as const;
export type CrashPoint = (typeof CRASH_POINTS)[number];

const MAX_BATCHES = 2_000;

export class ReadyLoop {
  readonly #host: Host;
  readonly #environment: Environment;
  readonly #random: Random;
  #held: Held[] = [];
  /** The extra delay for outgoing messages while the process is stalled. */
  #delay = 0;

  constructor(host: Host, random: Random) {
    this.#host = host;
    this.#environment = host.environment;
    this.#random = random;
  }

  get areHeld(): boolean {
    return this.#held.length > 0;
  }

  /** Discards held output after a crash. `durable` is the number of writes that survived the crash. */
  forget(durable: number): void {
    // Batches that reached the disk count as applied, even though no client received a response.
    for (const { writes, ready } of this.#held) {
      if (ready !== undefined && writes <= durable) this.#environment.checks.delivered(this.#host, ready);
    }
    this.#held = [];
  }

  /** Holds `what` until all writes issued so far are durable. */
  hold(what: Omit<Held, "writes">): void {
    this.#held.push({ writes: this.#host.flushes.written, ...what });
  }

  /** Processes all pending batches. Returns false if the process crashes along the way. */
  run(raft: Raft<Command>, delay: number): boolean {
    this.#delay = delay;
    for (let count = 0; ; count += 1) {
      const ready = raft.takeReady();
      if (ready === undefined) break;
      const { id } = this.#host;
      if (count === MAX_BATCHES) throw new Violation("every event ends", `${id} goes on`, [id]);
      this.#process(raft, ready);
      if (this.#host.raft !== raft) return false;
    }
    this.#delay = 0;
    return true;
  }

  #process(raft: Raft<Command>, ready: Ready<Command>): void {
    const { checks, knobs, figures } = this.#environment;
    const { gated } = knobs;
    const host = this.#host;
    checks.batch(host, ready);
    if (host.crashesAt(0)) return;
    if (gated && host.flushes.written > host.flushes.durable) this.hold({ messages: ready.sendNow });
    else this.#send(ready.sendNow);
    if (host.crashesAt(1)) return;

    const { persist, committed } = ready;
    if (persist !== undefined) checks.writing(host, raft, persist);
    if (persist?.snapshot !== undefined) {
      const image = host.disk.image(persist.snapshot.handle);
      if (image === undefined) {
        const detail = `${host.id}: ${persist.snapshot.handle}`;
        throw new Violation("only a received image is installed", detail, [host.id]);
      }
      host.machine = new Machine(image.machine);
      figures.snapshotsInstalled += 1;
    }
    for (const entry of committed) checks.inOrder(host, entry, host.machine.applied);
    const responses = host.answers.applying(host.machine, committed);
    const checkpoint =
      committed.length > 0 && this.#random.chance(0.05) ? new Machine(host.machine) : undefined;
    if (persist !== undefined || checkpoint !== undefined) {
      host.write({
        ...(persist !== undefined && { persist }),
        ...(checkpoint !== undefined && { checkpoint }),
      });
    }
    responses.push(...host.answers.reading(host.machine, ready.reads));
    const { sequence, sendAfterPersist: messages } = ready;
    if (gated) this.hold({ messages, ready, answers: responses });
    else checks.delivered(host, ready);
    if (host.crashesAt(2)) return;

    if (gated) raft.advance({ persisted: sequence, applied: host.machine.applied });
    else {
      raft.advance({ applied: host.machine.applied });
      this.#tell(responses);
      this.hold({ sequence, messages });
    }
    this.settle();
  }

  /** Releases held output whose writes are now durable. */
  settle(): void {
    const host = this.#host;
    for (let first = this.#held[0]; first !== undefined; first = this.#held[0]) {
      if (first.writes > host.flushes.durable) return;
      if (host.crashesAt(3)) return;
      this.#held.shift();
      const { sequence, messages, ready, answers, status, then } = first;
      if (ready !== undefined) this.#environment.checks.delivered(host, ready);
      if (sequence !== undefined) {
        host.raft?.advance({ persisted: sequence });
        // Occasionally repeat a stale notification, which the core must ignore.
        if (sequence > 1 && this.#random.chance(0.02)) host.raft?.advance({ persisted: sequence - 1 });
      }
      if (status !== undefined) this.#environment.checks.observed(host, status);
      if (messages !== undefined) this.#send(messages, first.writes === host.flushes.durable);
      if (answers !== undefined) this.#tell(answers);
      then?.();
    }
  }

  /**
   * Sends messages. `exact` is true if no later write has become durable, which means that the disk still
   * matches the messages.
   */
  #send(messages: readonly Message<Command>[], exact = true): void {
    for (const message of messages) {
      this.#environment.checks.sending(this.#host, message, exact);
      this.#environment.transcript.message(message);
      this.#host.note(1, () => describe(message));
      this.#environment.transmit(this.#host, message, this.#delay);
    }
  }

  #tell(responses: readonly SendResponse[]): void {
    for (const response of responses) {
      if (this.#delay === 0) response();
      else this.#environment.schedule.after(this.#delay, response);
    }
  }
}

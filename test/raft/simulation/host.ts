/**
 * A simulated process with its own disk and clock. It feeds events to the Raft core, and can be paused,
 * crashed and restarted from its disk.
 */
import { createRaft, type Message, type Raft, type Status } from "../../../src/raft/index.ts";
import type { Founding } from "../../../src/replica/bootstrap.ts";
import { LocalClock } from "./clock.ts";
import { Disk, type Image, type Write } from "./disk.ts";
import type { Environment } from "./environment.ts";
import { Flushes } from "./flushes.ts";
import { PendingRequests } from "./pending-requests.ts";
import type { Random } from "./random.ts";
import { type CrashPoint, ReadyLoop } from "./ready-loop.ts";
import { COMMAND_BYTES, type Command, Machine } from "./state-machine.ts";

/** The names of the crash counters, indexed by {@link CrashPoint}. */
const CRASH_STATS = [
  "crashedBeforeSending",
  "crashedBeforeWriting",
  "crashedAfterWriting",
  "crashedOnceDurable",
] as const;

export class Host {
  readonly index: number;
  readonly name: string;
  readonly environment: Environment;
  readonly flushes: Flushes;
  readonly answers = new PendingRequests();
  /** Incremented each time the host loses its disk. */
  incarnation = 0;
  /**
   * A `blank` host hasn't been bootstrapped. A `member` has a configuration or is ready to be added to the
   * group. A `lost` host was a member, but has lost its disk.
   */
  stage: "blank" | "member" | "lost" = "blank";
  founding: Founding | undefined;
  disk = new Disk(undefined);
  machine = new Machine();
  raft: Raft<Command> | undefined;
  /** The last known status. */
  status: Status | undefined;
  running = false;
  /** Set when the host has been decommissioned, which prevents restarts. */
  retired = false;
  /**
   * The number of crashes so far. It lets the host ignore events that were scheduled before its latest crash.
   */
  life = 0;
  /** The host defers all events until this time. */
  busyUntil = 0;
  /**
   * How long the process stalls during its next event. Outgoing messages are delayed by this much, but the
   * Raft core doesn't see the time pass.
   */
  stall = 0;
  plannedCrash: { readonly point: CrashPoint; readonly downtime: number } | undefined;
  readonly #random: Random;
  /** The random source that is passed to the Raft core. */
  readonly #chance: Random;
  readonly #clock: LocalClock;
  readonly #readyLoop: ReadyLoop;
  #driveDue = false;

  constructor(index: number, name: string, environment: Environment) {
    this.index = index;
    this.name = name;
    this.environment = environment;
    this.#random = environment.randomFor(`host ${name}`);
    this.#chance = environment.randomFor(`replica ${name}`);
    this.#clock = new LocalClock(environment, name);
    this.#readyLoop = new ReadyLoop(this, this.#random);
    this.flushes = new Flushes(environment, environment.randomFor(`disk of ${name}`), {
      flush: (count) => this.disk.flush(count),
      ended: () => this.#flushed(),
      failed: () => this.#diskFailed(),
    });
  }

  /** The replica id. It changes when the disk is lost. */
  get id(): string {
    return `${this.name}.${this.incarnation}`;
  }

  get leads(): boolean {
    return this.raft !== undefined && this.status?.role === "leader";
  }

  /** Starts the process. A member then starts its replica, and any other host starts peer discovery. */
  start(): void {
    if (this.running || this.retired) return;
    this.running = true;
    this.note(20, () => `${this.id} starts`);
    if (this.stage === "member") this.join();
    else this.environment.discoverPeers(this);
  }

  /** Starts the Raft replica from the state on disk. */
  join(): void {
    if (!this.running || this.raft !== undefined) return;
    const { knobs, checks } = this.environment;
    const { timing } = knobs;
    const [shortest, longest] = timing.electionTimeout;
    const preferred = this.name === knobs.preferred;
    this.machine = new Machine(this.disk.machine);
    this.raft = createRaft<Command>({
      ...knobs.options,
      id: this.id,
      restored: this.disk.restored,
      log: this.disk,
      timing: preferred
        ? { ...timing, electionTimeout: [shortest, shortest + (longest - shortest) / 4] }
        : timing,
      limits: knobs.limits,
      now: this.#clock.now,
      random: this.#chance.next,
      sizeOf: () => COMMAND_BYTES,
      startQuiesced: knobs.options.startQuiesced && this.#random.chance(0.5),
    });
    checks.restarted(this);
    this.drive();
  }

  /**
   * Runs `input` as an event. It is deferred while the process is busy, and dropped if the process crashes
   * first.
   */
  event(input: (raft: Raft<Command>) => void, life = this.life): void {
    const { raft, environment } = this;
    if (raft === undefined || life !== this.life) return;
    if (environment.schedule.now < this.busyUntil) {
      environment.schedule.at(this.busyUntil, () => this.event(input, life));
      return;
    }
    raft.extendTimeouts(environment.knobs.slack * (Math.floor(Math.abs(this.#clock.now) / 500) % 3));
    raft.tick(this.#clock.now);
    input(raft);
    if (this.raft !== raft) return;
    if (!this.#random.chance(environment.knobs.lazy)) this.drive();
    else if (!this.#driveDue) {
      this.#driveDue = true;
      environment.schedule.after(this.#random.between(0, 3), () => {
        if (life !== this.life) return;
        this.#driveDue = false;
        this.event(() => this.drive(), life);
      });
    }
  }

  crash(downtime?: number): void {
    if (!this.running) return;
    const { figures, schedule } = this.environment;
    const { unflushed } = this.disk;
    const survivors = this.#random.between(0, unflushed);
    figures.crashes += 1;
    if (survivors < unflushed) figures.torn += 1;
    this.note(21, () => `${this.id} crashes; ${survivors} of ${unflushed} unflushed writes survive`);
    this.disk.crash(survivors);
    this.#readyLoop.forget(this.flushes.durable + survivors);
    this.flushes.forget();
    this.answers.forget();
    this.#clock.disarm();
    this.running = false;
    this.raft = undefined;
    this.status = undefined;
    this.life += 1;
    this.busyUntil = 0;
    this.stall = 0;
    this.plannedCrash = undefined;
    this.#driveDue = false;
    if (downtime !== undefined) schedule.after(downtime, () => this.start());
  }

  /** Crashes if a crash is planned at this point. */
  crashesAt(point: CrashPoint): boolean {
    if (this.plannedCrash === undefined || this.plannedCrash.point !== point) return false;
    this.environment.figures[CRASH_STATS[point]] += 1;
    this.crash(this.plannedCrash.downtime);
    return true;
  }

  /** Suspends the process, deferring all of its events for `length` milliseconds. */
  pause(length: number): void {
    if (!this.running) return;
    this.note(61, () => `${this.id} is paused for ${length} ms`);
    this.busyUntil = Math.max(this.busyUntil, this.environment.schedule.now + length);
    this.environment.figures.pauses += 1;
  }

  /** Erases the disk, which gives the replica a new identity. */
  wipe(): void {
    this.crash();
    this.environment.checks.rules.bury(this.id, this.disk);
    this.disk = new Disk(undefined);
    this.founding = undefined;
    this.incarnation += 1;
    this.stage = "blank";
    this.environment.figures.wiped += 1;
  }

  /** Moves the host's clock by `by` milliseconds, which may be negative. */
  jump(by: number): void {
    this.note(24, () => `${this.id}: the clock is set, ${by} ms`);
    this.#clock.jump(by);
    this.environment.figures.clockJumps += 1;
    this.event(() => {});
  }

  write(write: Write): void {
    this.disk.write(write);
    this.flushes.add();
  }

  /**
   * Performs a write that originates in the host instead of the core, and calls `then` once it is durable.
   */
  store(write: Write, then: () => void): void {
    this.write(write);
    if (this.environment.knobs.gated) then();
    else this.#readyLoop.hold({ then });
  }

  /** Stores a received snapshot, then passes the snapshot offer to the Raft core. */
  receiveOffer(message: Message<Command>, image: Image): void {
    if (this.raft === undefined) return;
    this.disk.receive(image);
    this.event((raft) => raft.step(message));
  }

  note(kind: number, text: () => string): void {
    this.environment.transcript.note(this.environment.schedule.now, kind, this.index, text);
  }

  /** Processes all of the core's pending batches. */
  drive(): void {
    const { raft, environment } = this;
    if (raft === undefined) return;
    const delay = this.stall;
    this.stall = 0;
    if (delay > 0) {
      this.busyUntil = environment.schedule.now + delay;
      environment.figures.stalls += 1;
    }
    if (!this.#readyLoop.run(raft, delay)) return;
    this.#observe(raft);
    const due = raft.wakeAt;
    if (due !== undefined) this.#clock.arm(due, () => this.#wake());
  }

  #observe(raft: Raft<Command>): void {
    const { status } = raft;
    const { checks, knobs, figures } = this.environment;
    checks.bounded(this, status);
    if (status.quiesced && this.status?.quiesced === false) figures.quiesced += 1;
    if (!status.quiesced && this.status?.quiesced === true) figures.woken += 1;
    this.status = status;
    if (this.flushes.written === this.flushes.durable || !knobs.gated) checks.observed(this, status);
    else if (status.role === "leader") this.#readyLoop.hold({ status });
  }

  #wake(): void {
    const { raft, life } = this;
    const due = raft?.wakeAt;
    if (due === undefined) return;
    const { schedule } = this.environment;
    if (this.busyUntil > schedule.now) schedule.at(this.busyUntil, () => this.event(() => {}, life));
    else if (due > this.#clock.now) this.#clock.arm(due, () => this.#wake());
    else this.event(() => {});
  }

  #flushed(): void {
    const { durable, written } = this.flushes;
    this.note(23, () => `${this.id}: ${durable} of ${written} writes are durable`);
    if (this.#readyLoop.areHeld) this.event(() => this.#readyLoop.settle());
  }

  #diskFailed(): void {
    this.environment.figures.diskFailures += 1;
    this.note(22, () => `${this.id}: a write failed`);
    this.crash(this.#random.between(1, 300));
  }
}

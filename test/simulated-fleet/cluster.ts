/**
 * A simulated cluster, built from the real state machine and the leader's real code for worker liveness, long
 * polls and work hints. There is no Raft, so commands are applied immediately.
 */
import type { Pull, WorkerHeartbeat } from "../../src/protocol/rpc.ts";
import type { ProposeResponse } from "../../src/replica/consensus/proposal-queue.ts";
import { Pulls } from "../../src/replica/leader/pulls.ts";
import { type WorkerSocket, WorkNotifier } from "../../src/replica/leader/work-notifications.ts";
import { WorkerLiveness } from "../../src/replica/leader/worker-liveness.ts";
import {
  type Command,
  type CommandBody,
  createStateMachine,
  type ExportLine,
  type HeartbeatResult,
  type Outcome,
  type Refused,
  type StateMachine,
} from "../../src/state-machine/index.ts";
import { createMemoryRecords } from "../support/memory-records.ts";
import { Follower } from "./follower.ts";
import type { Timer, VirtualClock } from "./virtual-clock.ts";

export interface PingedSocket extends WorkerSocket {
  readonly pinged_at: number;
}

const NEVER = Number.POSITIVE_INFINITY;

export class Cluster {
  /** Incremented each time the cluster is recreated for a restore. */
  founding = 0;
  /** The state machine version to stamp on each command. */
  rules: number;
  records = createMemoryRecords();
  state: StateMachine = createStateMachine({ records: this.records });
  readonly notifier = new WorkNotifier((socket) => (socket as PingedSocket).pinged_at);
  readonly lease_ms: number;
  /** Called before each command. The function that it returns is called with the outcome. */
  observe: (body: CommandBody) => ((outcome: Outcome) => void) | undefined = () => undefined;
  /** The time until which the cluster doesn't respond to requests. */
  down_until = 0;
  #liveness: WorkerLiveness;
  #pulls: Pulls;
  #follower: Follower | undefined;
  #index = 0;
  #timer: Timer | undefined;
  readonly #agenda: VirtualClock;

  constructor(agenda: VirtualClock, leaseMs: number, rules: number, followed: boolean) {
    this.#follower = followed ? new Follower() : undefined;
    this.#agenda = agenda;
    this.lease_ms = leaseMs;
    this.rules = rules;
    this.#liveness = new WorkerLiveness(this.state, leaseMs, agenda.now);
    this.#pulls = this.#newPulls();
  }

  get isUp(): boolean {
    return this.#agenda.now >= this.down_until;
  }

  /** The log index of the latest command. */
  get index(): number {
    return this.#index;
  }

  apply(body: CommandBody): Outcome {
    const observed = this.observe(body);
    const index = ++this.#index;
    const command = { ...body, v: this.rules, id: String(index) } as Command;
    const place = { index, term: 1, time: this.#agenda.now };
    const { outcome } = this.state.apply(command, place);
    this.#follower?.apply(command, place, outcome);
    observed?.(outcome);
    this.wake();
    return outcome;
  }

  /**
   * Returns a nonce for lease IDs, derived from the log index. The simulator never resets that index, so
   * lease IDs aren't reused after a restore.
   */
  nonce(): string {
    return this.#index.toString(16).padStart(16, "0");
  }

  /** Records that a worker has requested tasks, in either a pull or a completion. */
  asked({ worker_id, boot_id, change_ms }: Pick<Pull, "worker_id" | "boot_id" | "change_ms">): void {
    this.#liveness.pulled(worker_id, boot_id, this.#agenda.now, change_ms);
  }

  pull(pull: Pull): Promise<ProposeResponse> {
    this.notifier.pulled(pull.worker_id, pull.change_ms, pull.max);
    this.asked(pull);
    this.wake();
    return this.#pulls.pull(pull, this.#agenda.now);
  }

  heartbeat(heartbeat: WorkerHeartbeat): HeartbeatResult | Refused {
    const starts = this.#liveness.starts(heartbeat);
    if (starts !== undefined) this.apply(starts);
    const response = this.#liveness.heartbeat(heartbeat, this.#agenda.now);
    if ("type" in response) return response;
    for (const body of response.propose) this.apply(body);
    this.wake();
    return response.result;
  }

  /** Schedules the leader's next tick for no later than `at`. */
  wake(at = this.#agenda.now): void {
    if (at >= (this.#timer?.at ?? NEVER)) return;
    this.#timer?.cancel();
    this.#timer = this.#agenda.after(at - this.#agenda.now, () => this.#tick());
  }

  /** Runs the housekeeping that a real leader does after each event. */
  #tick(): void {
    const { now } = this.#agenda;
    if (this.isUp) {
      while ((this.state.nextAdvance ?? NEVER) <= now) this.apply({ type: "advance-tasks", limit: 200 });
      if ((this.#liveness.nextDue ?? NEVER) <= now)
        for (const { worker_id, boot_id } of this.notifier.listeners)
          this.#liveness.heard(worker_id, boot_id, now);
      for (const body of this.#liveness.due(now)) this.apply(body);
      this.#pulls.offerAll(now);
      this.notifier.notify(this.state, now);
    }
    this.#timer = undefined;
    this.wake(this.isUp ? this.#nextDue(now) : this.down_until);
  }

  #nextDue(now: number): number {
    const { state } = this;
    const times = [state.nextAdvance, state.nextDue, this.#liveness.nextDue, this.#pulls.nextDue];
    if (state.failingWorkers > 0)
      for (const { paused_until } of state.workerRecords()) times.push(paused_until);
    return Math.min(...times.map((at) => (at !== undefined && at > now ? at : NEVER)));
  }

  /**
   * Simulates a failover. The new leader rebuilds its state from the records, and hasn't seen any heartbeats.
   */
  changeLeader(outageMs: number): void {
    this.state.takeChanges();
    this.#open(outageMs);
  }

  export(): readonly ExportLine[] {
    const reader = this.state.export({
      export_id: "backup",
      cluster_id: "fleet",
      applied_index: this.#index,
    });
    const { text = "" } = reader.next(Number.POSITIVE_INFINITY) ?? {};
    return text
      .trimEnd()
      .split("\n")
      .map((line) => JSON.parse(line));
  }

  foundAnew(): void {
    this.founding++;
    this.#follower &&= new Follower();
    this.records = createMemoryRecords();
    this.#open(0);
  }

  import(lines: readonly ExportLine[]): void {
    for (const [nth, item] of lines.entries()) {
      const outcome = this.apply({ type: "import-line", export_id: "backup", line: nth + 1, item });
      if (outcome.type === "refused") throw new Error(`the import was refused: ${outcome.detail}`);
    }
  }

  #open(outageMs: number): void {
    this.#pulls.close({ type: "not-leader", term: 1 });
    this.notifier.closeAll("the leader has changed");
    this.state = createStateMachine({ records: this.records });
    this.down_until = Math.max(this.down_until, this.#agenda.now + outageMs);
    this.#liveness = new WorkerLiveness(this.state, this.lease_ms, this.down_until);
    this.#pulls = this.#newPulls();
    this.wake();
  }

  #newPulls(): Pulls {
    const agenda = this.#agenda;
    return new Pulls({
      term: 1,
      raft: {
        get entryTime() {
          return agenda.now;
        },
      },
      applier: { stateMachine: this.state, index: 0 },
      propose: async (command) => {
        const outcome = this.apply({ ...command, nonce: this.nonce() } as CommandBody);
        return { type: "applied", index: this.#index, term: 1, outcome, replayed: false };
      },
      wake: () => this.wake(),
    });
  }
}

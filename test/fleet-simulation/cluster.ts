/** The real state machine and the leader's real watch over workers, without Raft: a command is applied at once. */
import type { WorkerHeartbeat } from "../../src/protocol/rpc.ts";
import { WorkerLiveness } from "../../src/replica/leader/worker-liveness.ts";
import {
  type ChangeCosts,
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
import type { Agenda } from "./agenda.ts";
import { Follower } from "./follower.ts";

export class Cluster {
  /** Rises when the cluster is founded anew. */
  founding = 0;
  /** No request is answered before this instant. */
  down_until = 0;
  /** The version that commands get. */
  rules: number;
  records = createMemoryRecords();
  state: StateMachine = createStateMachine({ records: this.records });
  #liveness: WorkerLiveness;
  #follower: Follower | undefined;
  #index = 0;
  readonly #agenda: Agenda;
  readonly #lease_ms: number;

  constructor(agenda: Agenda, lease_ms: number, rules: number, followed: boolean) {
    this.#follower = followed ? new Follower() : undefined;
    this.#agenda = agenda;
    this.#lease_ms = lease_ms;
    this.rules = rules;
    this.#liveness = new WorkerLiveness(this.state, lease_ms, agenda.now);
  }

  get isUp(): boolean {
    return this.#agenda.now >= this.down_until;
  }

  /** Rises with every command. */
  get index(): number {
    return this.#index;
  }

  apply(body: CommandBody): Outcome {
    const index = ++this.#index;
    const command = { v: this.rules, id: String(index), ...body } as Command;
    const place = { index, term: 1, time: this.#agenda.now };
    const { outcome } = this.state.apply(command, place);
    this.#follower?.apply(command, place, outcome);
    return outcome;
  }

  /** A lease id must not be granted again after a restore. */
  nonce(): string {
    return this.#index.toString(16).padStart(16, "0");
  }

  pulled(worker_id: string, boot_id: string, change_ms: ChangeCosts | undefined): void {
    this.#liveness.pulled(worker_id, boot_id, this.#agenda.now, change_ms);
  }

  heartbeat(heartbeat: WorkerHeartbeat): HeartbeatResult | Refused {
    const starts = this.#liveness.starts(heartbeat);
    if (starts !== undefined) this.apply(starts);
    const answer = this.#liveness.heartbeat(heartbeat, this.#agenda.now);
    if ("type" in answer) return answer;
    for (const body of answer.propose) this.apply(body);
    return answer.result;
  }

  /** Does what the leader does because time has passed. */
  tick(): void {
    const { now } = this.#agenda;
    while ((this.state.nextAdvance ?? now + 1) <= now) this.apply({ type: "advance-tasks", limit: 200 });
    for (const body of this.#liveness.due(now)) this.apply(body);
  }

  /** When the leader next has something to do. */
  get nextDue(): number {
    const { nextAdvance, nextDue } = this.state;
    const times = [nextAdvance, nextDue, this.#liveness.nextDue];
    return Math.min(
      ...times.map((at) => (at !== undefined && at > this.#agenda.now ? at : Number.POSITIVE_INFINITY)),
    );
  }

  /** The next leader has built its state from the records, and knows no heartbeat. */
  changeLeader(outage_ms: number): void {
    this.state.takeChanges();
    this.#open(outage_ms);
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

  #open(outage_ms: number): void {
    this.state = createStateMachine({ records: this.records });
    this.down_until = Math.max(this.down_until, this.#agenda.now + outage_ms);
    this.#liveness = new WorkerLiveness(this.state, this.#lease_ms, this.down_until);
  }
}

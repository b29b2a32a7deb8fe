/**
 * Client and worker operations for a cluster in virtual time. Each call finds the leader and retries, as the
 * router does.
 */
import type { Declined, ReplicaResponse, TaskView } from "../../src/protocol/rpc.ts";
import type { ProposeResponse } from "../../src/replica/consensus/proposal-queue.ts";
import type { SubmitTask } from "../../src/state-machine/commands.ts";
import { taskOf } from "../state-machine/machine.ts";
import { type Body, type Group, NAMES } from "./harness.ts";

/** How long a call is retried, which matches the router's timeout. */
const FORWARD_MS = 5_000;
const ATTEMPT_MS = 1_500;
const WORKER = { worker_id: "w", boot_id: "b" } as const;

type Applied = Extract<ProposeResponse, { type: "applied" }>;

export class RoutingClient {
  readonly #group: Group;
  #commands = 0;

  constructor(group: Group) {
    this.#group = group;
  }

  /**
   * Tries the replicas until one serves the call. Throws on timeout, or if a replica is overloaded, which the
   * router would report to the client.
   */
  async #forward<Result>(path: string, body: unknown): Promise<Result> {
    const { time, seen } = this.#group;
    const until = time.now + FORWARD_MS;
    let last: unknown;
    for (let turn = 0; time.now < until; turn++) {
      const name = (turn % 2 === 0 ? seen.leader : undefined) ?? NAMES[turn % NAMES.length] ?? "";
      const asked = this.#group.call<Applied | ReplicaResponse | Declined>(name, path, body);
      const response = await time.outcome(asked, ATTEMPT_MS).catch(() => undefined);
      if (response?.type === "applied" || response?.type === "answer") return response as Result;
      last = response;
      if (response?.type === "unavailable" && response.code === "overloaded") break;
      await time.pass(50);
    }
    throw new Error(`${path} ${JSON.stringify(body).slice(0, 80)} got no answer: ${JSON.stringify(last)}`);
  }

  async write(body: Body): Promise<Applied["outcome"]> {
    const command = this.#group.commandOf(body, `routed-${++this.#commands}`);
    return (await this.#forward<Applied>("/propose", { command })).outcome;
  }

  async submit(taskId: string, fields: Partial<SubmitTask["task"]> = {}, more = {}): Promise<void> {
    await this.write({ type: "submit-task", task: taskOf({ task_id: taskId, ...fields }), ...more });
  }

  async task(taskId: string): Promise<TaskView | null> {
    const read = { query: { type: "task", task_id: taskId }, consistency: "linearizable" };
    return (await this.#forward<ReplicaResponse<TaskView | null>>("/read", read)).result;
  }

  /** Submits a task, and returns the lease that the worker gets for it. No other task may be pending. */
  async lease(taskId: string, fields: Partial<SubmitTask["task"]> = {}): Promise<string> {
    await this.submit(taskId, fields);
    return this.pull();
  }

  /** Registers the worker, pulls the next task, and returns the lease ID. */
  async pull(): Promise<string> {
    const worker = { ...WORKER, max_concurrent_tasks: 2, circuits: ["merkle"], labels: {} };
    await this.write({ type: "register-worker", worker });
    const pull = { ...WORKER, max: 1, wait_ms: 0, command_id: `routed-${++this.#commands}` };
    const { outcome } = await this.#forward<Applied>("/pull", pull);
    const leaseId = outcome.type === "granted" ? outcome.leases[0]?.lease_id : undefined;
    if (leaseId === undefined) throw new Error(`no lease: ${JSON.stringify(outcome)}`);
    return leaseId;
  }

  /** Sends a heartbeat for a lease, and returns the leader's directive. */
  async heartbeat(leaseId: string): Promise<string | undefined> {
    type Beat = ReplicaResponse<{ leases: { directive: string }[] }>;
    const { result } = await this.#forward<Beat>("/heartbeat", {
      ...WORKER,
      leases: [{ lease_id: leaseId }],
    });
    return result.leases[0]?.directive;
  }

  async complete(leaseId: string): Promise<void> {
    await this.write({
      type: "complete-lease",
      lease_id: leaseId,
      worker_id: "w",
      proof: {},
      proof_digest: "d",
    });
  }

  async observe<Result>(name: string, what: string): Promise<Result> {
    const { time } = this.#group;
    return (await time.outcome(this.#group.call<ReplicaResponse<Result>>(name, "/observe", { what }))).result;
  }
}

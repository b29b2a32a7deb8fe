/** A `FINISHED` Queue that fails at random, and the checks of what it has received. */
import type { FinishedMessage } from "../../../src/api/finished-message.ts";
import type { Random } from "../../raft/simulation/random.ts";
import { type Model, secretsIn } from "./model.ts";
import type { Report } from "./report.ts";

const FAILURE_ODDS = 0.3;
const HANG_MS = 20_000;

const keyOf = (taskId: string, status: string, at: number): string => `${taskId} ${status} ${at}`;

export class FailingQueue {
  isHealthy = false;
  readonly #received = new Set<string>();
  readonly #random: Random;
  readonly #report: Report;

  constructor(random: Random, report: Report) {
    this.#random = random;
    this.#report = report;
  }

  async sendBatch(messages: readonly { readonly body: FinishedMessage }[]): Promise<void> {
    const random = this.#random;
    const fails = !this.isHealthy && random.chance(FAILURE_ODDS);
    const failure = fails ? random.pick(["rejects", "rejects", "accepts, but rejects", "hangs"]) : undefined;
    await new Promise((resolve) => setTimeout(resolve, random.between(1, 100)));
    if (failure === undefined || failure === "accepts, but rejects")
      for (const { body } of messages) this.#receive(body);
    if (failure === undefined) return;
    this.#report.count("failed sends");
    // The leader gives up after ten seconds. hung-bindings.test.ts covers a call that never ends.
    if (failure === "hangs") await new Promise((resolve) => setTimeout(resolve, HANG_MS));
    throw new Error("injected failure of the Queue");
  }

  #receive(message: FinishedMessage): void {
    const text = JSON.stringify(message);
    if (secretsIn(text).length > 0) this.#report.violate(`a message contains an input: ${text}`);
    const key = keyOf(message.task_id, message.status, Date.parse(message.completed_at));
    this.#report.count(this.#received.has(key) ? "repeated messages" : "announced tasks");
    this.#received.add(key);
  }

  /** Yields the finished tasks that the cluster considers announced, but whose message never arrived. */
  *lostMessages({ machine }: Model): Iterable<string> {
    const { ended, announcements } = machine;
    const { oldest } = ended.position;
    const announced = Array.from(ended.startingAt(oldest)).slice(0, announcements.next - oldest);
    for (const { task_id, status, at } of announced) {
      const task = machine.task(task_id);
      const isCurrent = task?.status === status && task.completed_at === at;
      if (isCurrent && !this.#received.has(keyOf(task_id, status, at)))
        yield `the Queue never received that ${task_id} is ${status}`;
    }
  }
}

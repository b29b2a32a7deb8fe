/** Tests which long-polling pulls the leader checks after an event, and which ones it responds to. */
import { expect, test, vi } from "vitest";
import type { ProposeResponse } from "../../src/replica/consensus/proposal-queue.ts";
import { Pulls } from "../../src/replica/leader/pulls.ts";
import { Machine } from "../state-machine/machine.ts";

const WAIT_MS = 20_000;

class Leader {
  readonly machine = new Machine();
  readonly pulls: Pulls;
  /** Counts how often the leader checks whether a pull can be granted a task. */
  readonly looks = vi.spyOn(this.machine.coordinator, "grantable");
  #count = 0;

  constructor() {
    const { machine } = this;
    const term = 1;
    this.pulls = new Pulls({
      term,
      raft: {
        get entryTime() {
          return machine.time;
        },
      },
      applier: {
        stateMachine: machine.coordinator,
        get index() {
          return machine.log.length;
        },
      },
      propose: async ({ v: _v, id, ...body }) => ({
        type: "applied",
        ...machine.apply(body as Parameters<Machine["apply"]>[0], id),
        index: machine.log.length,
        term,
      }),
      wake: () => this.offerAll(),
    });
  }

  offerAll(): void {
    this.pulls.offerAll(this.machine.time);
  }

  /** Starts a pull. When it finishes, `granted` on the returned object is set to the number of leases. */
  pull(workerId: string, changeMs?: Record<string, number>): { granted: number | undefined } {
    const commandId = `pull-${++this.#count}`;
    const answered = { granted: undefined as number | undefined };
    const pull = {
      command_id: commandId,
      worker_id: workerId,
      boot_id: "boot-1",
      max: 1,
      wait_ms: WAIT_MS,
      ...(changeMs && { change_ms: changeMs }),
    };
    void this.pulls.pull(pull, this.machine.time).then((response) => {
      answered.granted = leasesIn(response);
    });
    return answered;
  }

  /** Applies `change`, and waits until the leader has finished offering tasks to the waiting pulls. */
  async after(change: () => unknown): Promise<void> {
    this.looks.mockClear();
    change();
    this.offerAll();
    await new Promise((resolve) => setTimeout(resolve, 0));
  }
}

function leasesIn(response: ProposeResponse): number {
  if (response.type !== "applied" || response.outcome.type !== "granted")
    throw new Error(JSON.stringify(response));
  return response.outcome.leases.length;
}

test("submitting a task skips the waiting pulls that aren't eligible for it", async () => {
  const leader = new Leader();
  const { machine } = leader;
  machine.register("full", { slots: 100 });
  for (let at = 0; at < 1_000; at++) machine.submit({ task_id: `t${at}` });
  machine.apply({ type: "start-leases", lease_ids: machine.grant("full", 100) });
  for (let at = 0; at < 100; at++) {
    leader.pull("full");
    machine.register(`other-${at}`, { circuits: ["range"] });
    leader.pull(`other-${at}`);
  }
  leader.offerAll();
  await leader.after(() => machine.submit({ task_id: "one more" }));
  expect(leader.looks).toHaveBeenCalledTimes(0);
  await leader.after(() => machine.submit({ task_id: "for one of them", circuit: "range" }));
  expect(leader.looks).toHaveBeenCalledTimes(1);
  expect(machine.task("for one of them").worker_id).toBe("other-0");
});

test("a worker that retries interrupted pulls has at most one waiting pull per slot", async () => {
  const leader = new Leader();
  leader.machine.register("w", { slots: 2 });
  const pulls = [leader.pull("w"), leader.pull("w"), leader.pull("w")];
  await leader.after(() => {});
  expect(pulls.map(({ granted }) => granted)).toEqual([0, undefined, undefined]);
  await leader.after(() => leader.machine.submit({ task_id: "a" }));
  expect(pulls.map(({ granted }) => granted)).toEqual([0, undefined, 1]);
});

test("a task goes to the only eligible worker, even if that worker must load a proving key first", async () => {
  const leader = new Leader();
  const { machine } = leader;
  for (let at = 0; at < 20; at++) {
    machine.register(`small-${at}`);
    leader.pull(`small-${at}`, {});
  }
  machine.register("large", { labels: { size: "large" } });
  const large = leader.pull("large", { merkle: 5_000 });
  leader.offerAll();
  await leader.after(() => machine.submit({ task_id: "t", requires: { size: "large" } }));
  expect(large.granted).toBe(1);
});

/** Checks the search trees of prefetched tasks against a linear scan. */
import { expect, test } from "vitest";
import type { TaskRecord } from "../../src/state-machine/index.ts";
import { earlier, Prefetched, type SubtreeSummary } from "../../src/state-machine/scheduling/prefetched.ts";
import { Random } from "../raft/simulation/random.ts";

const taskOf = (sequence: number, fields: Partial<TaskRecord> = {}) =>
  ({
    ...{ task_id: `t${sequence}`, circuit: "c", sequence, created_at: sequence * 1_000 },
    ...{ priority: 0, blinding: "", attempts: [], ...fields },
  }) as TaskRecord;

test("a search finds the first matching task as tasks are added and removed", () => {
  const random = new Random(1);
  const prefetched = new Prefetched();
  const held: SubtreeSummary[] = [];
  let found = 0;
  for (let sequence = 0; sequence < 1_000; sequence++) {
    const [priority, grantedAt, deadline] = [random.between(-3, 3), random.next(), random.next()];
    const task = taskOf(sequence, { priority, deadline, requires: { gpu: random.pick(["a", "b"]) } });
    held.push({ task, priority, granted_at: grantedAt, deadline });
    prefetched.add(task, grantedAt);
    if (random.chance(0.7))
      for (const gone of held.splice(random.between(0, held.length - 1), 1)) prefetched.remove(gone.task);
    const [least, before] = [random.between(-3, 3), random.next() / 10];
    const search = {
      suffices: (one: SubtreeSummary) =>
        one.priority >= least && Math.min(one.granted_at, one.deadline) < before,
      accepts: (one: TaskRecord) => one.sequence % 3 > 0,
    };
    const meeting = held.filter((one) => search.suffices(one) && search.accepts(one.task));
    expect(prefetched.first("c", search)).toBe(meeting.map((one) => one.task).reduce(earlier, undefined));
    found += Math.min(meeting.length, 1);
  }
  expect([prefetched.size, prefetched.by_circuit.get("c")]).toEqual([held.length, held.length]);
  expect(found).toBeGreaterThan(500);
});

test("a search among 6,000 tasks looks at fewer than a hundred", () => {
  const prefetched = new Prefetched();
  for (let sequence = 0; sequence < 6_000; sequence++) prefetched.add(taskOf(sequence), 6_000 - sequence);
  let looks = 0;
  const suffices = ({ granted_at }: SubtreeSummary): boolean => ++looks > 0 && granted_at <= 1_000;
  expect(prefetched.first("c", { suffices, accepts: () => true })?.sequence).toBe(5_000);
  expect(looks).toBeLessThan(100);
});

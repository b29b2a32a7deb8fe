/** Tests how the router continues a batch after a leader has accepted only part of it. */
import { expect, test } from "vitest";
import { CommandSequence } from "../../src/router/cluster-client/command-sequence.ts";
import { OrderedCommits } from "../../src/router/routes/operation-batches.ts";
import { committedStatus } from "../../src/router/routes/operation-commands.ts";
import { OPERATION_BYTES_MAX } from "../../src/state-machine/apply/operations.ts";
import { type Command, commandOf } from "../../src/state-machine/index.ts";
import { Machine, putOperation } from "../state-machine/machine.ts";

const OVERLOADED = { type: "unavailable", code: "overloaded", detail: "", retry_after_ms: 0 };
const applied = (index: number) => ({ type: "applied", index });
const sequenceOf = (...ids: string[]) =>
  new CommandSequence(ids.map((id) => commandOf(putOperation(id), id)));

/** Makes an attempt that receives these results. Returns its own result, and the IDs that it sent. */
async function attempt(sequence: CommandSequence, answers: readonly object[] | Promise<readonly object[]>) {
  let sent: string[] = [];
  const result = await sequence.attempt(1_000, async (request) => {
    sent = JSON.parse(request).sequence.commands.map(({ id }: { id: string }) => id);
    return JSON.stringify({ type: "answers", answers: await answers }) as never;
  });
  return { sent, result };
}

test("an attempt resends only the commands that haven't been confirmed", async () => {
  const sequence = sequenceOf("a", "b", "c");
  expect(await attempt(sequence, [applied(1), OVERLOADED])).toEqual({
    sent: ["a", "b", "c"],
    result: OVERLOADED,
  });
  expect(sequence.applied).toEqual([applied(1)]);
  expect(await attempt(sequence, [applied(5), applied(6)])).toEqual({ sent: ["b", "c"], result: applied(6) });
  expect(sequence.applied).toEqual([applied(1), applied(5), applied(6)]);
});

test("overlapping attempts give each command its own result", async () => {
  const sequence = sequenceOf("a", "b", "c");
  const slow = Promise.withResolvers<readonly object[]>();
  const first = attempt(sequence, slow.promise);
  await attempt(sequence, [applied(1), OVERLOADED]);
  slow.resolve([applied(7), applied(8), applied(9)]);
  await first;
  expect(sequence.applied).toEqual([applied(1), applied(8), applied(9)]);
});

test("missing results are never taken for success", async () => {
  await expect(attempt(sequenceOf("a"), [])).rejects.toThrow("0 of 1");
  await expect(attempt(sequenceOf("a", "b"), [applied(1)])).rejects.toThrow("1 of 2");
});

test("the error for a full store says what to do", () => {
  const put = putOperation("a");
  const { outcome } = new Machine().apply({
    ...put,
    operation: { ...put.operation, payload_bytes: OPERATION_BYTES_MAX + 1 },
  });
  expect(committedStatus(outcome)).toMatchObject({
    problem: {
      code: "operation-failed",
      detail: expect.stringContaining("troika operations delete --through"),
    },
  });
});

test("once an import has rejected an item, the router doesn't send the rest, which could overtake it", async () => {
  const machine = new Machine();
  const exported = new Machine().coordinator.export({ export_id: "e", cluster_id: "c", applied_index: 0 });
  const lines = (exported.next(Number.POSITIVE_INFINITY)?.text ?? "").trimEnd().split("\n");
  const importLine = (line: number) =>
    machine.apply({ type: "import-line", export_id: "e", line, item: JSON.parse(lines[line - 1] ?? "") });
  importLine(1);
  async function proposeSequence(commands: readonly Command[]) {
    const results = commands.map((command) => machine.apply(command));
    importLine(2);
    return { applied: results };
  }
  const items = ["a", "b"].map((id, index) => ({
    index,
    command: commandOf(putOperation(id), id),
    bytes: 400_000,
  }));
  const commits = new OrderedCommits({ deadline: 0, extend() {}, proposeSequence } as never);
  for (const item of items) await commits.add(item);
  const results = [...(await commits.finish()).values()];
  expect(results).toMatchObject(items.map(() => ({ problem: { code: "import-in-progress" } })));
  expect(machine.coordinator.operationSpace.count).toBe(0);
});

/** Tests the state that a replica reports for operations that are in its log but haven't been applied yet. */
import { describe, expect, test } from "vitest";
import type { QueryResults } from "../../src/protocol/rpc.ts";
import type { Configuration, Status } from "../../src/raft/index.ts";
import { PendingOperations, queryWithPending } from "../../src/replica/events/pending-operations.ts";
import { Store } from "../../src/replica/storage/store.ts";
import type { Command } from "../../src/state-machine/commands.ts";
import { createStateMachine } from "../../src/state-machine/index.ts";
import { putOperation } from "../state-machine/machine.ts";
import { createMemoryRecords } from "../support/memory-records.ts";
import { Disk, storageOn } from "./platform.ts";

const THREE: Configuration = { type: "stable", voters: ["a", "b", "c"], learners: ["d"] };
const base = { id: "a", term: 3, lastLog: { index: 4, term: 3 }, applied: 1, quiesced: false } as const;

function leading(
  matched: Readonly<Record<string, number>>,
  commit = 1,
  configuration: Configuration = THREE,
): Status {
  const progress = Object.entries(matched).map(([id, index]) => {
    return [id, { type: "probe", matched: index, next: index + 1, waiting: false }] as const;
  });
  return { ...base, role: "leader", commit, configuration, progress: new Map(progress) };
}

/**
 * Creates a replica whose log entries 1 to 4 write the operations o1, o2, o3 and o2 again. Only entry 1 is
 * applied.
 */
function holding(status: Status) {
  const coordinator = createStateMachine({ records: createMemoryRecords() });
  const store = new Store(storageOn(new Disk()));
  const entries = ["o1", "o2", "o3", "o2"].map((operationId, at) => {
    const command: Command = { v: 1, id: `c${at}`, ...putOperation(operationId, { payload: `[${at}]` }) };
    return { type: "command", index: at + 1, term: 3, time: 1, command } as const;
  });
  store.write({ entries, mustSync: true });
  for (const { command, ...place } of entries.slice(0, 1)) coordinator.apply(command, place);
  const tail = new PendingOperations({ id: "a", store, raft: { status }, applied: () => 1 });
  const list = (state?: "PENDING" | "REPLICATED" | "COMMITTED", after = 0, limit = 10) => {
    const query = { type: "operations", after, limit, ...(state === undefined ? {} : { state }) } as const;
    return queryWithPending(coordinator, tail, query) as QueryResults["operations"];
  };
  const get = (operationId: string) =>
    queryWithPending(coordinator, tail, {
      type: "operation",
      operation_id: operationId,
    }) as QueryResults["operation"];
  return { list, get };
}

const states = ({ items }: QueryResults["operations"]) =>
  items.map(({ operation_id, state, log_index }) => `${log_index} ${operation_id} ${state}`);

describe("on the leader, an unapplied operation is", () => {
  test("REPLICATED if a majority of the voters has it, and PENDING otherwise", () => {
    const { list, get } = holding(leading({ b: 3, c: 0, d: 4 }));
    expect(states(list())).toEqual(["1 o1 COMMITTED", "2 o2 REPLICATED", "3 o3 REPLICATED", "4 o2 PENDING"]);
    expect(states(list("PENDING"))).toEqual(["4 o2 PENDING"]);
    // A cursor among them isn't beyond the log.
    expect([list().appended_to, list("COMMITTED").appended_to]).toEqual([4, undefined]);
    expect(states(list("REPLICATED"))).toEqual(["2 o2 REPLICATED", "3 o3 REPLICATED"]);
    expect(states(list("COMMITTED"))).toEqual(["1 o1 COMMITTED"]);
    expect(get("o2")).toMatchObject({ log_index: 4, state: "PENDING", payload: "[3]" });
    expect(get("o1")).toMatchObject({ log_index: 1, state: "COMMITTED" });
    expect(get("o9")).toBeNull();
  });

  test("PENDING in a joint configuration until both majorities have it", () => {
    const joint: Configuration = {
      type: "joint",
      from: { voters: ["a", "b", "c"], learners: [] },
      to: { voters: ["a", "d", "e"], learners: [] },
    };
    expect(states(holding(leading({ b: 4, c: 4, d: 1, e: 1 }, 1, joint)).list("REPLICATED"))).toEqual([]);
    expect(holding(leading({ b: 4, c: 4, d: 4, e: 1 }, 1, joint)).list("REPLICATED").items).toHaveLength(3);
  });

  test("listed page by page", () => {
    const { list } = holding(leading({}));
    const first = list(undefined, 0, 3);
    expect(states(first)).toEqual(["1 o1 COMMITTED", "2 o2 PENDING", "3 o3 PENDING"]);
    expect(first.next_cursor).toBe("3");
    expect(states(list(undefined, 3, 3))).toEqual(["4 o2 PENDING"]);
  });
});

test("on a follower, an operation is REPLICATED only if the follower knows that it is committed", () => {
  const { list } = holding({ ...base, role: "follower", commit: 2, configuration: THREE });
  expect(states(list())).toEqual(["1 o1 COMMITTED", "2 o2 REPLICATED", "3 o3 PENDING", "4 o2 PENDING"]);
});

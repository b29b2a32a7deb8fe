/**
 * Tests that a snapshot download yields to client requests, but still finishes while clients keep writing.
 */

import { expect, onTestFinished, test } from "vitest";
import { EventLoop } from "../../src/protocol/event-loop.ts";
import type { SnapshotOffer } from "../../src/raft/index.ts";
import { SnapshotReceiver } from "../../src/replica/snapshot/snapshot-receiver.ts";
import type { TransferStep } from "../../src/replica/snapshot/snapshot-sender.ts";
import { FIRST_POSITION } from "../../src/replica/storage/table-set.ts";
import { EVENT, Group } from "./harness.ts";
import { ReplicaStorage } from "./storage-pair.ts";

/**
 * Runs a download and returns its sequence of requests. The word "turn" marks each point where the download
 * yielded to the event loop.
 */
async function download(inTurn: (sender: ReplicaStorage) => void): Promise<string> {
  const sender = new ReplicaStorage();
  sender.checkpoint([[1, "first"]]);
  const seen: string[] = [];
  await new Promise((install, failed) => {
    const receiver = new SnapshotReceiver({
      eventLoop: new EventLoop(),
      store: new ReplicaStorage().store,
      async ask(_, request) {
        if (seen.push(request.step.type) > 100) throw new Error("the download does not end");
        setTimeout(() => {
          seen.push("turn");
          inTurn(sender);
        }, 0);
        return sender.sending.answer("b", request, 0);
      },
      install,
      failed,
      log: () => {},
    });
    receiver.offered({ from: "a", term: 1, snapshot: sender.store.checkpoint } as SnapshotOffer);
  });
  return seen.join(" ");
}

test("a snapshot download yields to other events between its requests", async () => {
  expect(await download(() => {})).toBe("records turn records turn pin turn live turn arrivals turn end");
});

test("a download stops yielding once a checkpoint has forced it to restart its final phase", async () => {
  const seen = await download((sender) => sender.checkpoint([[1, "again"]]));
  expect(seen).toBe("records turn records turn pin turn live pin live arrivals end");
});

test("the sender's tables stay pinned until 10 s after the receiver's last request", () => {
  const sender = new ReplicaStorage();
  sender.checkpoint([[1, "first"]]);
  const ask = (step: TransferStep, now: number) =>
    sender.sending.answer("b", { transfer: "t", nth: now, step }, now);
  ask({ type: "records", after: FIRST_POSITION }, 1);
  ask({ type: "pin" }, 2);
  ask({ type: "live", after: 0 }, 9_000);
  expect([18_999, 19_000].map((now) => sender.sending.pinned(now))).toEqual([true, false]);
});

test("the sender's recount adds at most 10% to the requests, and yields between its steps", async () => {
  const variables = { CHECKPOINT_ENTRIES: "10", LOG_TAIL_ENTRIES: "0" };
  const group = await Group.founded({ variables, round_trip_ms: 150 });
  onTestFinished(() => group.release());
  const [behind] = group.followers;
  await group.fault(behind, "stop");
  // One of these events fills a chunk, and two fill a step of the recount.
  const body = JSON.stringify({ text: "x".repeat(265_000) });
  for (let count = 0; count < 60; count++) await group.apply({ ...EVENT, body });

  const steps: string[] = [];
  const { platform } = group;
  platform.fate = ({ path, text }) => {
    if (path === "/peer/transfer") steps.push(JSON.parse(text).request.step.type);
    return "arrives";
  };
  const counts = { all: 0, inThisTurn: 0, mostInOneTurn: 0 };
  platform.afterStatement = (_, statement) => {
    if (!/AS in_order.* FROM events_/.test(statement) || !statement.includes("AS bytes")) return;
    counts.all++;
    counts.mostInOneTurn = Math.max(counts.mostInOneTurn, ++counts.inThisTurn);
    setTimeout(() => (counts.inThisTurn = 0), 0);
  };
  await group.fault(behind, "start");
  await group.time.until("the snapshot arrives", 60_000, () => steps.includes("end"));

  // A download needs one `pin` request even without a recount.
  const added = steps.filter((step) => step === "pin").length - 1;
  expect(added).toBeLessThanOrEqual(0.1 * (steps.length - added));
  expect(counts.all).toBeGreaterThan(50);
  expect(counts.mostInOneTurn).toBeLessThanOrEqual(2);
});

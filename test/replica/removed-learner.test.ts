import { expect, onTestFinished, test } from "vitest";
import { Group } from "./harness.ts";

const LEARNER = "coordinator-4";

test("a learner that was removed while it was off finds out when it restarts", async () => {
  const group = await Group.founded();
  onTestFinished(() => group.release());
  const { platform, time } = group;
  const change = (change: string) =>
    time.outcome(group.call(group.leader, "/membership", { change, node_id: LEARNER }), 60_000);
  const overview = () => time.outcome(group.call(LEARNER, "/observe", { what: "overview" }));
  expect(await change("add")).toMatchObject({ type: "changed" });
  await time.pass(1_000);
  expect(await overview()).toMatchObject({ type: "answer" });

  platform.fate = ({ from, to }) => ([from.name, to].includes(LEARNER) ? "lost" : "arrives");
  expect(await change("remove")).toMatchObject({ type: "changed" });
  platform.instance(LEARNER).destroy();
  await time.pass(10_000);
  platform.fate = () => "arrives";
  await overview();
  await time.pass(10_000);
  expect(await overview()).toMatchObject({ type: "unavailable", code: "removed" });
});

/** Tests the dashboard's newest requests against replicas that still run 0.15.0. */
import { expect, onTestFinished, test } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { ClusterController } from "../support/cluster-controller.ts";
import { startOlder } from "./older-replicas.ts";

test("an action on chosen tasks checks their statuses, and says that it can't predict its effects", async () => {
  const workerd = await startOlder("0.15.0");
  onTestFinished(() => workerd.close());
  await new ClusterController(workerd.url).ready();
  const { tasks } = createClient({ url: workerd.url, onWarning: () => {} });
  const [open, ended] = [
    await tasks.submit("noop", { data: "a" }),
    await tasks.submit("noop", { data: "b" }),
  ];
  await tasks.cancel(ended.task_id);
  const filter = { tasks: [open, ended].map(({ task_id }) => ({ task_id, status: "cancelled" as const })) };
  expect(await tasks.bulk({ action: "delete", filter, dry_run: true })).toMatchObject({
    matched: 1,
    warnings: expect.arrayContaining([expect.stringContaining("couldn't check all effects")]),
  });
  expect(await tasks.bulk({ action: "delete", filter })).toMatchObject({ changed: 1, skipped: 1 });
  expect((await tasks.list()).items).toMatchObject([{ task_id: open.task_id }]);
});

/**
 * When pool shutdowns keep interrupting a task, the dashboard and `troika watch` explain why it lost its
 * place in the queue.
 */
import { execFile } from "node:child_process";
import { expect, onTestFinished, test } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { browserMissing } from "./browser.ts";
import { faultlessVisit } from "./faultless-visit.ts";
import { openStage } from "./stage.ts";

const WHY = /back of the queue, because pool shutdowns interrupted it 10 times/;

test.skipIf(browserMissing() !== undefined)(
  "the dashboard and `troika watch` explain why a task moved to the back of the queue",
  async () => {
    // Use long leases, because this test's workers send no heartbeats.
    const stage = await openStage({ variables: { BENCH: "on", LEASE_MS: "3600000" } });
    onTestFinished(() => stage.close());
    const { url } = stage.cluster;
    const client = createClient({ url });
    const circuits = [await client.circuits.get("noop")];
    const { task_id } = await client.tasks.submit("noop", { data: "evicts" });
    await client.tasks.submit("noop", { data: "next" });
    async function take(workerId: string) {
      await client.workers.register({
        worker_id: workerId,
        boot_id: "boot",
        max_concurrent_tasks: 1,
        circuits,
      });
      return (await client.workers.pull(workerId, { boot_id: "boot", max: 1, wait: 0 }))[0];
    }
    for (let nth = 0; nth < 10; nth++) {
      const workerId = `spot-${nth}`;
      const lease = await take(workerId);
      expect(lease?.task_id).toBe(task_id);
      await client.workers.drain(workerId);
      await client.workers.release(lease?.lease_id ?? "", { worker_id: workerId });
    }
    expect(await take("steady")).toMatchObject({ input: { data: "next" } });

    const { page } = await faultlessVisit(stage);
    await page.goto("/dashboard#/tasks");
    await page
      .locator("[data-task]", { hasText: "moved back after 10 interruptions" })
      .getByTitle(task_id)
      .click();
    await page.getByText(WHY).waitFor();

    const watch = execFile(process.execPath, ["cli/troika.js", "watch", task_id, "--url", url]);
    onTestFinished(() => void watch.kill());
    let output = "";
    watch.stdout?.on("data", (text) => {
      output += text;
    });
    await expect.poll(() => output, { timeout: 30_000 }).toMatch(WHY);
  },
);

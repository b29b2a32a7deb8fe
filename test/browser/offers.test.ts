/** Tests that the dashboard offers only what can work, and that its form obeys or refuses what was typed. */
import type { Page } from "playwright-core";
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { type Client, createClient } from "../../src/client/index.ts";
import { abbreviate } from "../../src/dashboard/model/format.ts";
import { LONG_LEASES } from "../cluster/provers.ts";
import { browserMissing } from "./browser.ts";
import { faultlessVisit } from "./faultless-visit.ts";
import { press } from "./keyboard.ts";
import { openStage, type Stage } from "./stage.ts";

const RECIPIENT = `age1${"q".repeat(58)}`;

describe.skipIf(browserMissing() !== undefined)("the dashboard", () => {
  let stage: Stage;
  let client: Client;
  let page: Page;

  beforeAll(async () => {
    stage = await openStage({
      variables: { ...LONG_LEASES, REPLICAS: "1", FAULTS: "off", SLEEP_AFTER_MS: "0" },
    });
    client = createClient({ url: stage.cluster.url, onWarning: () => {} });
  });
  afterAll(() => stage?.close());
  beforeEach(async () => {
    ({ page } = await faultlessVisit(stage));
  });

  const button = (name: string) => page.getByRole("button", { name, exact: true });
  const see = (text: string | RegExp) => page.getByText(text).first().waitFor();
  const focused = () => page.evaluate("document.activeElement.id || document.activeElement.textContent");
  const register = (circuit: string) => client.circuits.put(circuit, { system: "external" });

  async function submit(circuit: string, options: object = {}): Promise<string> {
    await register(circuit);
    return (await client.tasks.submit(circuit, { input: { n: crypto.randomUUID() }, ...options })).task_id;
  }

  /** Submits an envelope that nobody can open. The cluster can't tell. */
  async function submitSealed(circuit: string): Promise<string> {
    await register(circuit);
    const sealed = {
      recipient: RECIPIENT,
      envelope: `-----BEGIN AGE ENCRYPTED FILE-----${crypto.randomUUID()}`,
    };
    return (await stage.cluster.post<{ task_id: string }>(`/api/v1/tasks/${circuit}`, { sealed })).body
      .task_id;
  }

  /** Connects a worker that is named after the circuit, and returns the lease of its next task, if any. */
  async function pull(circuit: string, recipients = [RECIPIENT]): Promise<string> {
    const worker = {
      worker_id: circuit,
      boot_id: "b",
      max_concurrent_tasks: 9,
      capabilities: ["files", "after"],
    };
    await client.workers.register({ ...worker, recipients, circuits: [await client.circuits.get(circuit)] });
    return (await client.workers.pull(circuit, { boot_id: "b", max: 1, wait: 0 }))[0]?.lease_id ?? "";
  }

  async function complete(circuit: string): Promise<void> {
    const proof = await client.files.upload(Buffer.from(circuit));
    await client.workers.complete(await pull(circuit), { worker_id: circuit, proof });
  }

  async function search(text: string): Promise<void> {
    await page.getByRole("searchbox").fill(text);
    await page.keyboard.press("Enter");
  }

  test("leads from a failed sealed task to the CLI, never to the form, and offers a retry", async () => {
    const taskId = await submitSealed("secret");
    const failure = {
      worker_id: "secret",
      error_code: "invalid-input",
      message: "withheld",
      retryable: false,
    };
    await client.workers.fail(await pull("secret"), failure);
    await page.goto(`/dashboard#/tasks/${taskId}`);
    await see(
      `troika submit secret @input.json --seal POOL_KEY --identity KEY_FILE --url ${stage.cluster.url}`,
    );
    expect(await page.locator('main a[href^="#/submit"]').count()).toBe(0);
    await button("Retry").click();
    await button("Retry the task").click();
    await see("The task is back in the queue");
    await expect.poll(focused).toBe("main");
    await complete("secret");
    await see(`troika proof ${taskId} --out result --identity KEY_FILE --url ${stage.cluster.url}`);
  });

  test("has no form for a circuit that accepts only sealed tasks", async () => {
    await client.circuits.put("private", { system: "external", sealed_only: true });
    await page.goto("/dashboard#/circuits/private");
    await see("accepts only sealed tasks");
    await page.getByRole("link", { name: "Submit a task" }).click();
    await see("troika submit private @input.json --seal POOL_KEY");
    expect(await page.locator("main form").count()).toBe(0);
  });

  test("names the key that a sealed task is waiting for", async () => {
    const taskId = await submitSealed("keyless");
    await pull("keyless", []);
    await page.goto(`/dashboard#/tasks/${taskId}`);
    await see(`the key for ${RECIPIENT}`);
    await client.tasks.cancel(taskId);
  });

  test("submits attached files, and refuses their names before it uploads anything", async () => {
    await register("traces");
    await page.goto("/dashboard#/submit/traces");
    const file = { name: "1 Trace.bin", mimeType: "application/octet-stream", buffer: Buffer.from("steps") };
    await page.getByLabel("Attach files").setInputFiles(file);
    await page.getByLabel("Name of 1 Trace.bin").fill("1-trace");
    await button("Prove").click();
    await see("The name of 1 Trace.bin must");
    await page.getByLabel("Name of 1 Trace.bin").fill("trace");
    await button("Prove").click();
    await page.waitForURL(/#\/tasks\/./);
    const { files = {} } = await client.tasks.get(page.url().split("/").at(-1) ?? "");
    expect(files).toMatchObject({ trace: { bytes: 5, extension: ".bin" } });
    expect(Buffer.from(await client.files.bytes(files.trace?.file_id ?? "")).toString()).toBe("steps");
  });

  test("obeys or refuses each option, and says which ones a duplicate ignores", async () => {
    await register("options");
    await page.goto("/dashboard#/submit/options");
    await page.locator("main textarea").fill("{}");
    await page.getByText("Priority, attempts").click();
    await page.getByLabel(/^Name optional/).fill("block 7 ");
    await page.getByLabel("Deadline").pressSequentially("01012099");
    await button("Prove").click();
    await see("Enter both a date and a time, or neither.");
    await page.getByLabel("Deadline").fill("2099-01-01T12:00");
    await page.getByLabel("Delay").fill("31 d");
    await button("Prove").click();
    await see("Delay must be at most 30 days");
    await page.getByLabel("Delay").fill("1 h");
    await button("Prove").click();
    await page.waitForURL(/#\/tasks\/./);
    expect((await client.tasks.list({ circuit: "options" })).items).toMatchObject([{ name: "block 7" }]);
    await page.goBack();
    await button("Prove").click();
    await see("these were ignored: delay, deadline");
  });

  test("links from a step whose root can't be retried to the newer task", async () => {
    const input = { n: "twice" };
    const root = await submit("chain", { input });
    const child = await submit("chain", { after: { root } });
    await client.tasks.cancel(root);
    await client.tasks.wait(child).catch(() => {});
    const newer = await submit("chain", { input });
    await page.goto(`/dashboard#/tasks/${child}`);
    await page.locator(`.note a[href="#/tasks/${newer}"]`).waitFor();
    expect([await button("Retry").count(), await page.getByText("Retrying it").count()]).toEqual([0, 0]);
  });

  test("reaches the selection's actions in a few keys, and says that one without a response may have run", async () => {
    for (let nth = 0; nth < 12; nth++) await client.tasks.cancel(await submit("lost"));
    await page.goto("/dashboard#/tasks?circuit=lost");
    await page.locator("tbody input").first().check();
    await press(page, "Shift+Tab", "Shift+Tab");
    expect(await focused()).toBe("Clear the selection");
    await page.route("**/tasks/bulk", async (route) => {
      const response = await route.fetch();
      await (route.request().postDataJSON().dry_run ? route.fulfill({ response }) : route.abort());
    });
    await press(page, "a", "Enter");
    await see("the action may have run");
    expect((await client.tasks.list({ circuit: "lost", status: "pending" })).items).toHaveLength(1);
  });

  test("finds a tag with a space and an abbreviated file, and keeps a rejected search", async () => {
    await submit("found", { tags: ["night run"] });
    const { file_id, sha256 } = await client.files.upload(Buffer.from("to be found"));
    await page.goto("/dashboard");
    for (const [text, address] of [
      ["tag:night run", /tag=night\+run$/],
      [abbreviate(file_id), new RegExp(`files/${file_id}$`)],
      ['tag:"night run" status:waiting', /tag=night\+run&status/],
      [abbreviate(sha256), new RegExp(`files/${file_id}$`)],
    ] as const) {
      await search(text);
      await page.waitForURL(address);
    }
    await search("status:done");
    await see("isn't a status");
    expect(await page.getByRole("searchbox").inputValue()).toBe("status:done");
    await page.keyboard.press("Escape");
    expect(await focused()).toBe("main");
    await button("Delete").click();
    await see(`Delete the file ${abbreviate(file_id)}?`);
  });

  test("notices that the task on an open page was deleted", async () => {
    const taskId = await submit("gone");
    await complete("gone");
    await page.goto(`/dashboard#/tasks/${taskId}`);
    await see("To download the result");
    await client.tasks.delete(taskId);
    await see("Task not found");
  });

  test("notices that the circuit on an open page was retired", async () => {
    await register("old");
    await page.clock.install();
    await page.goto("/dashboard#/circuits/old");
    await see("Active");
    await client.circuits.retire("old");
    await page.clock.fastForward(10_000);
    await see("accepts no new tasks");
  });

  test("stops listing a departed worker's task as being proved, without waiting for its other lists", async () => {
    for (const circuit of ["leaves", "stays"]) {
      await submit(circuit);
      await pull(circuit);
    }
    await page.goto("/dashboard");
    const listed = (circuit: string) => page.locator(".being-proved li", { hasText: circuit });
    await listed("leaves").waitFor();
    // Hold up the queue of background reads.
    await page.route(/attempted=true/, () => {});
    await Promise.all([page.waitForRequest(/attempted=true/), submit("stays")]);
    await client.workers.remove("leaves");
    await listed("leaves").waitFor({ state: "detached", timeout: 10_000 });
    await listed("stays").waitFor();
  });

  test("repairs a screen that was first opened during an outage", async () => {
    await page.goto("/dashboard");
    await see("Needs attention");
    await page.route("**/*", (route) => route.abort());
    await page.getByRole("link", { name: "Cluster", exact: true }).click();
    await see("This view could not be loaded");
    await see("No connection");
    await page.unroute("**/*");
    await page.getByRole("row", { name: "coordinator-1" }).waitFor();
  });

  test("offers no empty dialog for the leader", async () => {
    await page.goto("/dashboard#/cluster");
    await button("Write a checkpoint").waitFor();
    expect(await button("Actions for coordinator-1").count()).toBe(0);
  });
});

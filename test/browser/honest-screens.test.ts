/** Tests that no screen looks better than the cluster is, and that its advice can be followed. */
import type { Page, Route } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { type Client, createClient } from "../../src/client/index.ts";
import { LONG_LEASES } from "../cluster/provers.ts";
import { tokenEntryOf } from "../support/tokens.ts";
import { browserMissing } from "./browser.ts";
import { faultlessVisit } from "./faultless-visit.ts";
import { openStage, type Stage } from "./stage.ts";

const [OPERATOR, LIMITED] = ["o".repeat(64), "l".repeat(64)];

describe.skipIf(browserMissing() !== undefined)("the dashboard", () => {
  let stage: Stage;
  let client: Client;
  let page: Page;

  beforeAll(async () => {
    const tokens = [
      tokenEntryOf("operator", "operator", undefined, OPERATOR),
      tokenEntryOf("limited", "viewer", ["factors*"], LIMITED),
    ];
    stage = await openStage({
      variables: {
        ...LONG_LEASES,
        REPLICAS: "1",
        SLEEP_AFTER_MS: "0",
        TROIKA_TOKENS: JSON.stringify(tokens),
      },
    });
    client = createClient({ url: stage.cluster.url, token: OPERATOR, onWarning: () => {} });
  });
  afterAll(() => stage?.close());

  async function signIn(token = OPERATOR): Promise<void> {
    ({ page } = await faultlessVisit(stage));
    await page.addInitScript(`sessionStorage.setItem("troika.token", "${token}")`);
  }
  async function open(view: string, token = OPERATOR): Promise<void> {
    await signIn(token);
    await page.goto(`/dashboard#/${view}`);
  }
  const click = (name: string) => page.getByRole("button", { name, exact: true }).click();
  const see = (text: string | RegExp) => page.getByText(text).first().waitFor();

  async function submit(circuit: string, options: object = {}): Promise<string> {
    await client.circuits.put(circuit, { system: "external" });
    return (await client.tasks.submit(circuit, { input: { n: crypto.randomUUID() }, ...options })).task_id;
  }

  /** Connects a worker that is named after the circuit, and returns the lease of its next task. */
  async function pull(circuit: string): Promise<string> {
    const worker = { worker_id: circuit, boot_id: "b", max_concurrent_tasks: 1, capabilities: ["files"] };
    await client.workers.register({ ...worker, circuits: [await client.circuits.get(circuit)] });
    return (await client.workers.pull(circuit, { boot_id: "b", max: 1, wait: 10 }))[0]?.lease_id ?? "";
  }

  async function failed(circuit: string, code: string): Promise<string> {
    const taskId = await submit(circuit);
    const failure = { worker_id: circuit, error_code: code, message: "it broke", retryable: false };
    await client.workers.fail(await pull(circuit), failure);
    return taskId;
  }

  test.for(["failed", "pending"])(
    "isn't reassuring while the %s tasks are loading or can't be",
    async (status) => {
      await signIn(LIMITED);
      let answer: (route: Route) => unknown = () => {};
      const held: Route[] = [];
      const isList = (url: URL) => url.searchParams.get("status")?.includes(status) === true;
      await page.route(isList, (route) => held.push(route) && answer(route));
      await page.goto("/dashboard");
      await expect.poll(() => held.length).toBeGreaterThan(0);
      const good = status === "pending" ? /Healthy|Nothing/ : /Nothing/;
      const shown = async () => `${await page.title()} ${await page.locator("main").innerText()}`;
      expect(await shown()).not.toMatch(good);
      answer = (route) => route.fulfill({ status: 400 });
      await Promise.all(held.map(answer));
      await see("tasks can't be loaded");
      expect(await shown()).not.toMatch(good);
      answer = (route) => route.continue();
      await expect.poll(shown, { timeout: 20_000 }).toMatch(/^Healthy.*Nothing/s);
    },
  );

  test("shows a failing circuit beside a pause, to a limited token and on its own page", async () => {
    await failed("factors-v3", "wasm-mismatch");
    await failed("secret", "wasm-mismatch");
    const held = await submit("factors-held");
    await client.circuits.pause("factors-held");
    await open("", LIMITED);
    await page.getByRole("heading", { name: "Every recent factors-v3 task has failed" }).waitFor();
    await page.locator(".verdict", { hasText: "factors-held is paused" }).waitFor();
    expect(await page.locator(".attention li", { hasText: "is paused" }).count()).toBe(1);
    expect(await page.locator("main").innerText()).not.toContain("secret");
    await open("circuits/factors-v3");
    await page.locator("td .status", { hasText: "Failing" }).waitFor();
    await page.locator(".note", { hasText: "This ends with its next proof" }).waitFor();
    expect(await page.title()).toMatch(/^Every recent factors-v3 task has failed/);
    await client.tasks.cancel(held);
    for (const name of ["factors-v3", "secret", "factors-held"]) await client.circuits.retire(name);
  });

  test("removes the row of failed tasks that were deleted elsewhere", async () => {
    const taskId = await failed("deleted", "crash");
    await open("");
    const row = page.locator(".attention li", { hasText: "1 deleted task failed" });
    await row.waitFor();
    await client.tasks.delete(taskId);
    await row.waitFor({ state: "detached", timeout: 25_000 });
    await page.locator(".figure", { hasText: /^Failed\d+in total$/ }).waitFor();
  });

  test("cancels a task that a worker takes while the dialog is open", async () => {
    const taskId = await submit("taken");
    await open(`tasks/${taskId}`);
    await click("Cancel");
    await page.getByRole("dialog").waitFor();
    await pull("taken");
    await click("Cancel the task");
    expect(await page.locator(".notices p").textContent()).toBe("The task was cancelled");
    expect(await client.tasks.get(taskId)).toMatchObject({ status: "cancelled" });
  });

  test("removes a warning once a second try succeeds", async () => {
    const taskId = await failed("again", "crash");
    await open(`tasks/${taskId}`);
    await click("Delete");
    await page.getByRole("dialog").waitFor();
    await client.tasks.retry(taskId);
    await click("Delete the task");
    await see("1 task was skipped");
    await click("Cancel");
    await click("Cancel the task");
    await see("The task was cancelled");
    expect(await page.locator(".notices p").count()).toBe(1);
  });

  test("says that a pool has a problem with a circuit, and doesn't call its scheduled tasks unmatched", async () => {
    const ids = [await submit("unloadable"), await submit("unloadable", { delay_ms: 3_600_000 })];
    const problems = [{ circuit: "unloadable", reason: "its key can't be downloaded" }];
    const circuits = [await client.circuits.get("range")];
    await client.workers.register({
      worker_id: "gpu",
      boot_id: "b",
      max_concurrent_tasks: 1,
      circuits,
      problems,
    });
    await open("");
    await see("No available worker supports this circuit: 1 pool reports a problem");
    await page.goto("/dashboard#/tasks?circuit=unloadable");
    await see("Scheduled");
    expect(await page.locator("[data-task] td:nth-child(2) small").allTextContents()).toEqual(["no worker"]);
    for (const taskId of ids) await client.tasks.cancel(taskId);
  });

  test("says why a file can't be deleted, and starts each warning with a capital", async () => {
    const trace = await client.files.upload(Buffer.from("used"));
    const taskId = await submit("user", { files: { trace } });
    await open(`files/${trace.file_id}`);
    await see("can't be deleted while a task or circuit uses it");
    await page.goto("/dashboard#/cluster");
    await see(/^The cluster has only one voter/);
    await client.tasks.cancel(taskId);
  });

  test("clears the search box and closes the shortcuts when the token is rejected", async () => {
    await open("tasks");
    await page.locator("#search").fill("private-name");
    await page.locator("main").focus();
    await page.keyboard.press("?");
    await page.getByRole("dialog").waitFor();
    const body = JSON.stringify({ code: "unauthorized", status: 401, detail: "revoked", retryable: false });
    await page.route("**/overview", (route) =>
      route.fulfill({ status: 401, contentType: "application/problem+json", body }),
    );
    await expect.poll(() => page.title(), { timeout: 10_000 }).toMatch(/^Sign in/);
    await expect.poll(() => page.getByRole("dialog").count()).toBe(0);
    expect(await page.locator("#search").inputValue()).toBe("");
  });
});

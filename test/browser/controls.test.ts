/**
 * Tests operator actions in the dashboard: pausing circuits, requiring labels, and finding and deleting
 * tasks.
 */
import type { Page } from "playwright-core";
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { type Client, createClient } from "../../src/client/index.ts";
import { eventually } from "../cluster/harness.ts";
import { browserMissing, type Visit } from "./browser.ts";
import { faultlessVisit } from "./faultless-visit.ts";
import { openStage, type Stage } from "./stage.ts";

describe.skipIf(browserMissing() !== undefined)("dashboard controls", () => {
  let stage: Stage;
  let client: Client;
  let seen: Visit;
  let page: Page;

  beforeAll(async () => {
    // Use long leases, because this test's workers send no heartbeats.
    stage = await openStage({ variables: { BENCH: "on", SLEEP_AFTER_MS: "300", LEASE_MS: "3600000" } });
    client = createClient({ url: stage.cluster.url });
  });
  afterAll(() => stage?.close());
  beforeEach(async () => {
    seen = await faultlessVisit(stage);
    page = seen.page;
  });

  const click = (name: string) => page.getByRole("button", { name, exact: true }).click();
  const pull = (workerId: string) => client.workers.pull(workerId, { boot_id: "boot", max: 1, wait: 0 });
  const submit = async (data: string, options: object = {}) =>
    (await client.tasks.submit("noop", { data, ...options })).task_id;

  async function connect(
    workerId: string,
    circuit: string,
    labels: Record<string, string> = {},
  ): Promise<void> {
    const circuits = [await client.circuits.get(circuit)];
    await client.workers.register({
      worker_id: workerId,
      boot_id: "boot",
      max_concurrent_tasks: 4,
      circuits,
      labels,
    });
  }

  test("a warning about workers does not offer to wake the idle cluster", async () => {
    const taskId = await submit("alone");
    await eventually("the cluster is idle", async () => (await client.overview()).asleep);
    await page.goto("/dashboard");
    await page.getByRole("heading", { name: "No worker for noop" }).waitFor();
    await page.getByRole("button", { name: "Idle" }).waitFor();
    expect(await page.getByRole("button", { name: "Wake it" }).count()).toBe(0);
    await client.tasks.cancel(taskId);
  });

  test("a retried task has a single notice, and its worker lists registered circuits first", async () => {
    await client.circuits.put("own", { system: "external" });
    const worker = { worker_id: "flaky", boot_id: "boot" };
    const circuits = [await client.circuits.get("range"), await client.circuits.get("own")];
    await client.workers.register({ ...worker, max_concurrent_tasks: 1, circuits, capabilities: ["files"] });
    const { task_id } = await client.tasks.submit("own", { input: {} });
    const [lease] = await pull("flaky");
    const failure = { error_code: "no-gpu", message: "the driver crashed", cause: "machine" } as const;
    await client.workers.fail(lease?.lease_id ?? "", { ...worker, ...failure });
    await page.goto(`/dashboard#/tasks/${task_id}`);
    await page.getByText("a problem with that machine").waitFor();
    expect(await page.locator(".note:not(.muted)").allTextContents()).toEqual([
      expect.stringMatching(/the driver crashed.*a problem with that machine/),
    ]);
    await page.goto("/dashboard#/provers");
    await page.getByRole("cell", { name: "own, range" }).waitFor();
    await client.tasks.cancel(task_id);
    await client.workers.remove("flaky");
  });

  test("pausing and resuming a circuit is reflected in its task, the overview and the log", async () => {
    await connect("one", "noop");
    const taskId = await submit("paused");
    await page.goto("/dashboard#/circuits");
    const row = page.locator("[data-circuit=noop]");
    await row.filter({ hasText: /Active.*1 waiting.*oldest.*0 assigned.*1 worker.*4 slots/ }).waitFor();
    await row.getByRole("button", { name: "Pause" }).click();
    await click("Pause the circuit");
    await row.getByText("Paused").waitFor();
    expect(await pull("one")).toEqual([]);
    await row.getByText("1 waiting").click();
    await page.locator("[data-task]", { hasText: "circuit paused" }).getByTitle(taskId).click();
    await page.getByText("The circuit noop is paused.").waitFor();
    await page.goto("/dashboard#/");
    await page.getByRole("link", { name: "noop is paused" }).click();
    await click("Resume");
    await row.getByText("Active").waitFor();
    expect(await pull("one")).toMatchObject([{ task_id: taskId }]);
    await page.goto("/dashboard#/log?kind=circuit");
    await page.locator(".log", { hasText: /noop was resumed.*noop was paused/ }).waitFor();
  });

  test("the circuit list counts warnings, and the circuit's page shows them", async () => {
    await client.circuits.put("blocks", {
      system: "risc0",
      image_id: `0x${"ab".repeat(32)}`,
      versions: ["3.0"],
    });
    await page.goto("/dashboard#/circuits");
    expect(await page.locator("[data-circuit=blocks]").textContent()).toMatch(
      /RISC Zero with Groth16 on BN254, \d caveatsActive/,
    );
    await page.getByRole("link", { name: "blocks" }).click();
    expect(await page.locator(".caution").textContent()).toMatch(/a dishonest prover can forge/);
  });

  test("rows show tags, and searching for a tag shows the run's progress", async () => {
    const ids = [];
    for (const n of [21000006, 21000007, 21000008])
      ids.push(await submit(`block ${n}`, { tags: ["night <run>", `${n}`], priority: 3, delay_ms: 600_000 }));
    for (const [text, rows] of [
      ["21000007", 1],
      ["night <run>", 3],
    ] as const) {
      await page.goto("/dashboard#/");
      await page.getByRole("searchbox").fill(text);
      await page.keyboard.press("Enter");
      await page.getByRole("heading", { name: `Tasks tagged ${text}` }).waitFor();
      await page.getByRole("heading", { name: `0 of ${rows} task` }).waitFor();
    }
    expect(await page.locator(`[data-task="${ids[0]}"]`).textContent()).toContain(
      "night <run>21000006priority 3",
    );
    await client.tasks.bulk({ action: "cancel", filter: { tag: "night <run>" } });
    await page.locator(".run", { hasText: /3 of 3 tasks finished.*3 cancelled/ }).waitFor();
  });

  test("a task that requires a label is shown as unmatched until a worker with that label connects", async () => {
    await connect("small", "merkle", { size: "small" });
    await client.tasks.submit("merkle", { leaves: ["0x01"] });
    await page.goto("/dashboard#/submit/merkle");
    await click("Fill in an example");
    await page.locator("summary", { hasText: "required labels" }).click();
    await page
      .locator("fieldset", { hasText: "Required labels" })
      .getByRole("button", { name: "Add" })
      .click();
    const enter = async (name: string, value: string): Promise<void> => {
      await page.getByLabel("Name of Required labels 1").fill(name);
      await page.getByLabel("Value of").fill(value);
      await click("Prove");
    };
    await enter("size", "");
    await page.getByText("size needs a value").waitFor();
    await enter("", "large");
    await page.getByText("this value needs a name").waitFor();
    await enter("size", "large");
    const note = page.locator(".note", { hasText: /No worker matches this task.*size=large/ });
    await note.getByRole("link").click();
    await page.getByRole("row", { name: "size=small" }).waitFor();

    await page.goto("/dashboard#/");
    await page.getByRole("heading", { name: "No worker matches 1 task" }).waitFor();
    await page.getByRole("link", { name: "1 merkle task matches no worker" }).click();
    const row = page.locator("[data-task]");
    expect(await row.textContent()).toMatch(/no worker matches.*size=large/s);
    await row.getByRole("checkbox").check();
    expect(await page.getByRole("toolbar").textContent()).not.toContain("Select all");
    await row.getByRole("link").click();
    await note.waitFor();
    await connect("large", "merkle", { size: "large" });
    await page.reload();
    await page.locator(".task-header", { hasText: "requires size=large" }).waitFor();
    await note.waitFor({ state: "detached" });
  });

  test("the timeline doesn't count a machine failure as an attempt, and the chart shows the failed task", async () => {
    await connect("one", "noop");
    await connect("two", "noop");
    const taskId = await submit("fails", { max_attempts: 1 });
    for (const [workerId, cause] of [
      ["one", "machine"],
      ["two", "task"],
    ] as const) {
      const [lease] = await client.workers.pull(workerId, { boot_id: "boot", max: 1, wait: 10 });
      await client.workers.fail(lease?.lease_id ?? "", {
        worker_id: workerId,
        error_code: "out-of-memory",
        cause,
      });
      if (cause !== "machine") continue;
      await page.goto("/dashboard#/log");
      await page.getByText("is back in the queue: one reported “out-of-memory”").waitFor();
      await page.goto("/dashboard#/");
      await page.getByText("A worker reported “out-of-memory”").waitFor();
      await page.getByRole("link", { name: "1 noop task needs another attempt" }).click();
      await page.getByTitle(taskId).waitFor();
    }
    await page.goto(`/dashboard#/tasks/${taskId}`);
    expect(await page.locator(".timeline").textContent()).toMatch(
      /one failed after .* because of its machine; this does not count as an attempt/,
    );
    await page.goto("/dashboard#/");
    await page.locator(".legend li", { hasText: "Failed, including those retried later 1" }).waitFor();
    expect((await page.locator(".plot path[style*=failed]").boundingBox())?.height).toBeGreaterThan(10);
  });

  test("the search finds a task by its shortened id, and a worker whose name looks like a task id", async () => {
    const taskId = await submit("wanted");
    await connect("c0ffee123456", "range");
    await page.goto("/dashboard#/tasks");
    const short = (await page.getByTitle(taskId).textContent()) ?? "";
    const search = async (text: string): Promise<void> => {
      await page.getByRole("searchbox").fill(text);
      await page.keyboard.press("Enter");
    };
    for (const text of [short, short.replace("…", "...").toUpperCase(), taskId.slice(-10)]) {
      await search(` ${text} `);
      await page.getByText(`Id: ${text}`).waitFor();
      expect(await page.locator("[data-task]").getAttribute("data-task")).toBe(taskId);
    }
    await search("c0ffee123456");
    await page.getByRole("heading", { name: "c0ffee123456" }).waitFor();
  });

  test("the search finds a task by name beyond the first pages, and a long name fits on a phone", async () => {
    const [name, uuid] = [`Order 7: <b>${"W".repeat(88)}`, crypto.randomUUID()];
    const [long, ordered] = [await submit("long", { name }), await submit("order", { name: uuid })];
    await submit("other", { name: "Order 7" });
    // Simulate a long history by returning seven empty pages for each search.
    await page.route(/\/api\/v1\/tasks\?.*name=/, async (route) => {
      const url = new URL(route.request().url());
      const passed = Number(url.searchParams.get("cursor") ?? 1e9) - 1e9;
      if (passed < 7) await route.fulfill({ json: { items: [], next_cursor: String(1e9 + passed + 1) } });
      else await route.continue();
    });
    for (const [text, taskId] of [
      [uuid, ordered],
      [`status:pending name:${name}`, long],
      [name, long],
    ] as const) {
      await page.goto("/dashboard#/");
      await page.getByRole("searchbox").fill(text);
      await page.keyboard.press("Enter");
      expect(await page.locator("[data-task]").getAttribute("data-task")).toBe(taskId);
    }
    await page.locator("[data-task] input").check();
    await page.getByText("1 task selected").waitFor();
    expect(await page.getByText("Select all that match").count()).toBe(1);
    await page.setViewportSize({ width: 320, height: 700 });
    expect(await page.evaluate("document.documentElement.scrollWidth")).toBeLessThanOrEqual(320);
    const [status, link] = [
      await page.locator("[data-task] .status").boundingBox(),
      await page.locator(".task-link").boundingBox(),
    ];
    expect((status?.x ?? 0) + (status?.width ?? Number.NaN)).toBeLessThanOrEqual(link?.x ?? 0);
    for (const part of ["[data-task]", ".selection"])
      expect((await page.locator(part).boundingBox())?.height).toBeLessThan(150);
  });

  test("finished tasks can be deleted individually, by selection or by filter, but unfinished ones can't", async () => {
    const [open, ...ended] = await Promise.all([..."abcde"].map((data) => submit(data, { tags: ["old"] })));
    await Promise.all(ended.map((taskId) => client.tasks.cancel(taskId)));
    await page.goto(`/dashboard#/tasks/${ended[0]}`);
    await click("Delete");
    await click("Delete the task");
    await page.getByRole("heading", { name: "Tasks", exact: true }).waitFor();
    await page.goBack();
    await page.locator(".failure").waitFor();
    expect(await page.locator(".timeline").count()).toBe(0);

    await page.goto("/dashboard#/tasks?tag=old");
    await page.getByLabel(`Select task ${open}`).check();
    expect(await page.getByRole("button", { name: "Delete" }).isDisabled()).toBe(true);
    await page.getByLabel(`Select task ${ended[1]}`).check();
    await click("Delete");
    await click("Delete 1 task");
    await page.getByLabel(`Select task ${ended[1]}`).waitFor({ state: "detached" });
    await page.getByRole("toolbar").waitFor({ state: "detached" });
    await page.getByLabel(`Select task ${open}`).check();
    await click("Select all that match");
    await click("Delete");
    const warning = "1 matching task can't be deleted while still open";
    await page.getByRole("dialog").getByText(warning).waitFor();
    await click("Delete 2 tasks");
    await page.getByText("2 tasks were deleted").waitFor();
    await page.getByRole("toolbar").waitFor({ state: "detached" });
    await page.getByLabel(`Select task ${open}`).check();
    await click("Select all that match");
    await click("Delete");
    await page.getByText(`None of the matching tasks can be deleted. ${warning}`).waitFor();
    expect((await client.tasks.list({ tag: "old" })).items).toMatchObject([{ task_id: open }]);
    await page.goto("/dashboard#/log");
    await page
      .getByText(/The noop task \S+ was deleted/)
      .nth(3)
      .waitFor();
  });

  test("removing a worker treats the empty response as success", async () => {
    await connect("spare", "range");
    await page.goto("/dashboard#/provers/spare");
    await click("Remove");
    await page.getByRole("dialog").getByRole("button", { name: "Remove" }).click();
    await page.getByText("spare was removed").waitFor();
  });

  test("a machine's workers are grouped under one row and removed together", async () => {
    const poolId = "gpu-2";
    await connect(poolId, "range", { pool_id: poolId, host: "rack-7" });
    await connect("gpu-2.blocks", "semaphore", { pool_id: poolId, gpu_devices: "0,1" });
    await page.goto("/dashboard#/provers");
    const row = page.locator("tr:not(.of-pool)", { hasText: poolId });
    expect(await row.textContent()).toContain("0 of 8 busy");
    expect(await page.locator(".of-pool").last().textContent()).toMatch(/semaphore.*on GPU 0,1/);
    await row.getByRole("button", { name: "Remove" }).click();
    await page.getByRole("dialog").getByRole("button", { name: "Remove" }).click();
    await page.getByText("gpu-2 was removed").waitFor();
    const { items } = await client.workers.list();
    expect(items.filter(({ worker_id }) => worker_id.startsWith(poolId))).toEqual([]);
  });

  test("views other than the overview load lazily, and offer a reload if loading fails", async () => {
    await page.goto("/dashboard");
    await page.locator(".ring").waitFor();
    expect(seen.requests.filter((request) => /later|verify/.test(request))).toEqual([]);
    await page.context().setOffline(true);
    await page.getByRole("link", { name: "Circuits", exact: true }).click();
    await page.getByText("This view could not be loaded").waitFor();
    await page.context().setOffline(false);
    await click("Reload this page");
    await page.getByRole("heading", { name: "Circuits" }).waitFor();
  });
});

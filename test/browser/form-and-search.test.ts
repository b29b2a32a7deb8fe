/** Tests that the form checks what it knows about a circuit, and that the search finds what the page shows. */
import { utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { type Client, createClient } from "../../src/client/index.ts";
import { abbreviate } from "../../src/dashboard/model/format.ts";
import { recorded } from "../circuits/index.ts";
import { browserMissing } from "./browser.ts";
import { faultlessVisit } from "./faultless-visit.ts";
import { openStage, type Stage } from "./stage.ts";

describe.skipIf(browserMissing() !== undefined)("the dashboard", () => {
  let stage: Stage;
  let client: Client;
  let page: Page;

  const solvent = {
    system: "groth16",
    verifying_key: recorded("mul").verifying_key,
    signals: [{ name: "o" }, { name: "p", from: "input" }],
    inputs: [{ name: "p" }, { name: "salt" }, { name: "balances", count: 4 }],
  } satisfies Parameters<Client["circuits"]["put"]>[1];

  beforeAll(async () => {
    stage = await openStage({ variables: { REPLICAS: "1", SLEEP_AFTER_MS: "0" } });
    client = createClient({ url: stage.cluster.url, onWarning: () => {} });
    await client.circuits.put("solvent", solvent);
    await client.circuits.put("job", { system: "external" });
  });
  afterAll(() => stage?.close());
  beforeEach(async () => {
    ({ page } = await faultlessVisit(stage));
  });

  const click = (name: string) => page.getByRole("button", { name, exact: true }).click();
  const see = (text: string | RegExp) => page.getByText(text).first().waitFor();
  const fill = (name: string, text: string) =>
    page.getByLabel(`Value of ${name}`, { exact: true }).fill(text);
  const attach = (...names: readonly string[]) =>
    page
      .getByLabel("Attach files")
      .setInputFiles(names.map((name) => ({ name, mimeType: "text/plain", buffer: Buffer.from(name) })));
  const submit = async (options: object) =>
    (await client.tasks.submit("job", { input: { n: crypto.randomUUID() }, ...options })).task_id;

  async function prove() {
    await click("Prove");
    await page.waitForURL(/#\/tasks\/./);
    return client.tasks.get(page.url().slice(-36));
  }

  async function search(text: string): Promise<void> {
    await page.goto("/dashboard#/");
    await page.getByRole("searchbox").fill(text);
    await page.keyboard.press("Enter");
  }

  test("rejects inputs that don't fit the circuit's list", async () => {
    await page.goto("/dashboard#/submit/solvent");
    await fill("p", "7");
    await fill("balances", "[1, 2, 3]");
    await click("Prove");
    await see(/^balances needs 4 values, but has 3/);
    await fill("balances", "[1, 2, 3, 4]");
    await click("Prove");
    await see(/^salt needs a value/);
    await fill("salt", "5");
    expect((await prove()).circuit).toBe("solvent");
  });

  test("suggests the name that the built-in prover reads, and then asks for no private inputs", async () => {
    await page.goto("/dashboard#/submit/solvent");
    await fill("p", "8");
    await attach("secrets.json");
    expect(Object.keys((await prove()).files ?? {})).toEqual(["input"]);
  });

  test("asks about a file that the built-in prover can't read, and links back to the form if it fails", async () => {
    await client.circuits.put("unread", solvent);
    await page.goto("/dashboard#/submit/unread");
    await fill("p", "9");
    await attach("first.json", "second.json");
    await click("Remove first.json");
    await click("Prove");
    await see("The built-in prover can't read second.json under the name second.");
    await attach("third.json");
    await click("Prove");
    await click("Submit anyway");
    await page.waitForURL(/#\/tasks\/./);
    const worker = { worker_id: "built-in", boot_id: "b" };
    const circuits = [await client.circuits.get("unread")];
    await client.workers.register({ ...worker, max_concurrent_tasks: 1, circuits, capabilities: ["files"] });
    const [lease] = await client.workers.pull(worker.worker_id, { ...worker, max: 1, wait: 10 });
    const failure = { error_code: "files-missing", message: "unread", retryable: false };
    await client.workers.fail(lease?.lease_id ?? "", { ...worker, ...failure });
    await page.getByRole("link", { name: "submit a new task" }).waitFor();
    expect(await page.getByRole("button", { name: "Retry" }).count()).toBe(0);
  });

  test("says where an input stops being JSON, keeps the focus after a paste, and lists the curve", async () => {
    await page.goto("/dashboard#/submit/job");
    await page.locator("main textarea").fill('{"a": 1,\n}');
    await click("Prove");
    await expect
      .soft(page.locator(".errors", { hasText: "JSON" }).textContent())
      .resolves.toContain("line 2");
    await page.goto("/dashboard#/submit/solvent");
    await click("Paste input.json");
    await page.getByLabel("Contents of input.json").fill('{"p": "1"}');
    await page.getByRole("button", { name: "Paste input.json" }).waitFor();
    expect.soft(await page.locator(":focus").allTextContents()).toEqual(["Paste input.json"]);
    await page.goto("/dashboard#/circuits");
    expect(await page.locator("[data-circuit=solvent]").textContent()).toContain("Groth16 on BN254");
  });

  test("suggests only file names that it accepts", async () => {
    await page.goto("/dashboard#/submit/job");
    await page.locator("main textarea").fill("{}");
    await attach("1 Trace.bin", "a.bin", "a.txt", `${"long".repeat(9)}.bin`, "证明.bin");
    expect(Object.keys((await prove()).files ?? {})).toHaveLength(5);
  });

  test("says that an attached file has changed, and replaces it when it is chosen again", async () => {
    const path = join(stage.cluster.directory, "trace.bin");
    writeFileSync(path, "wrong");
    utimesSync(path, 1_000, 1_000);
    await page.goto("/dashboard#/submit/job");
    await page.locator("main textarea").fill("{}");
    await page.getByLabel("Attach files").setInputFiles(path);
    await see("trace.bin, 5");
    writeFileSync(path, "corrected");
    await click("Prove");
    await see("trace.bin has changed since you attached it");
    await page.getByLabel("Attach files").setInputFiles(path);
    await see("trace.bin, 9");
    expect(await page.getByText("Choose it again").count()).toBe(0);
    expect((await prove()).files).toEqual({ trace: expect.objectContaining({ bytes: 9 }) });
  });

  test("doesn't take the public inputs from the cluster for the command that seals a task", async () => {
    await client.circuits.put("private", { ...solvent, sealed_only: true });
    await page.goto("/dashboard#/submit/private");
    await see("troika submit private @input.json --seal POOL_KEY --url");
  });

  test("keeps a pasted tag whole, and clears a half-typed deadline", async () => {
    await page.context().grantPermissions(["clipboard-read", "clipboard-write"]);
    await page.goto("/dashboard#/submit/job");
    await page.locator("main textarea").fill("{}");
    await page.getByText("Priority, attempts").click();
    await page.getByLabel("Deadline").pressSequentially("0101");
    await click("Clear");
    await page.locator("main textarea").fill('{"pasted": 1}');
    await page.evaluate('navigator.clipboard.writeText("night run")');
    await page.getByLabel("Tags 1", { exact: true }).press("Control+V");
    expect.soft(await page.getByLabel("Tags 1", { exact: true }).inputValue()).toBe("night run");
    expect((await prove()).tags).toEqual(["night run"]);
  });

  test("words an error with the form's labels", async () => {
    await page.goto("/dashboard#/submit/merkle");
    await page.getByLabel("Leaves 1", { exact: true }).fill("not hex");
    await click("Prove");
    await see(/^Leaves 1 contains/);
  });

  test("finds a name that looks like filters, also in quotes", async () => {
    const name = "Order id:7 file:a";
    const taskId = await submit({ name });
    for (const text of [name, `name:"${name}"`, `name:"${name}" circuit:job`]) {
      await search(text);
      await page.locator(`[data-task="${taskId}"]`).waitFor();
    }
  });

  test("finds a file by its name, and its tasks by its short ID or hash", async () => {
    const receipts = await client.files.upload(Buffer.from("to be found"));
    const taskId = await submit({ files: { receipts } });
    await search("receipts");
    await see(receipts.sha256);
    for (const text of [abbreviate(receipts.file_id), receipts.sha256]) {
      await search(`file:${text}`);
      await page.locator(`[data-task="${taskId}"]`).waitFor();
    }
  });

  test("offers a choice if a name is also a tag", async () => {
    await submit({ tags: ["nightly"] });
    const taskId = await submit({ name: "nightly" });
    await search("nightly");
    await page.getByRole("link", { name: "Tasks with this tag" }).waitFor();
    await page.getByRole("link", { name: "Tasks with this name" }).click();
    await page.locator(`[data-task="${taskId}"]`).waitFor();
    expect(await page.getByRole("dialog").count()).toBe(0);
  });
});

/** The page of a completed task, for each kind of result. */
import { readFileSync } from "node:fs";
import type { Page } from "playwright-core";
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { type Client, createClient } from "../../src/client/index.ts";
import { publicWitness } from "../../src/proofs/systems/gnark/files.ts";
import { systemCapabilities } from "../../src/proofs/systems/index.ts";
import { circuitFiles, recorded, SCHEMES } from "../circuits/index.ts";
import { registerAndPull, seededBytes } from "../files/support.ts";
import { gnarkVector } from "../proofs/gnark/vectors.ts";
import { recorded as recordedNoir } from "../proofs/noir/recorded.ts";
import { browserMissing } from "./browser.ts";
import { faultlessVisit } from "./faultless-visit.ts";
import { openStage, type Stage } from "./stage.ts";

describe.skipIf(browserMissing() !== undefined)("results on the dashboard", () => {
  let stage: Stage;
  let client: Client;
  let page: Page;

  beforeAll(async () => {
    // Use long leases, because this test's workers send no heartbeats.
    stage = await openStage({
      variables: { REPLICAS: "1", SLEEP_AFTER_MS: "0", INPUT_RETENTION: "until-proved", LEASE_MS: "3600000" },
      entry: new URL("../support/noir-worker.ts", import.meta.url),
    });
    client = createClient({ url: stage.cluster.url });
  });
  afterAll(() => stage?.close());
  beforeEach(async () => {
    ({ page } = await faultlessVisit(stage));
  });

  async function completeAndOpen(
    circuit: string,
    result: { proof: unknown; public_inputs?: unknown },
  ): Promise<void> {
    const lease = await registerAndPull(client, circuit, ["files", ...systemCapabilities]);
    // Report an impossible proving time, longer than the entire attempt. The page must not show it.
    await client.workers.complete(lease?.lease_id ?? "", {
      worker_id: circuit,
      duration_ms: 600_000,
      ...result,
    });
    await page.goto(`/dashboard#/tasks/${lease?.task_id}`);
  }

  test.for(SCHEMES)("the browser verifies $protocol on $curve, and rejects a forgery", async (scheme) => {
    const { verifying_key, proof, public_inputs } = recorded("mul", scheme);
    const name = `${scheme.protocol}-${scheme.curve}`;
    await client.circuits.put(name, {
      system: scheme.protocol,
      verifying_key,
      signals: [{ name: "o" }, { name: "p", from: "input" }],
    });
    await client.tasks.submit(name, { input: { p: 2, s: 3 } });
    await completeAndOpen(name, { proof: { ...proof, curve: undefined }, public_inputs });
    await page.getByRole("button", { name: "Verify" }).click();
    await page.locator(".checks .done", { hasText: /^Valid/ }).waitFor();
    const text = await page.locator("main").textContent();
    for (const part of [
      `key belongs to ${name}`,
      `snarkjs ${scheme.protocol} verify`,
      "input erased",
      "proved in",
    ])
      expect(text).toContain(part);
    expect(text).not.toContain("of which");
    await page.getByLabel("Forge it").check();
    await page.locator(".checks .failed", { hasText: /^Not valid/ }).waitFor();

    const download = page.waitForEvent("download");
    await page.getByRole("button", { name: "proof.json" }).click();
    expect(JSON.parse(readFileSync(await (await download).path(), "utf8"))).toEqual(proof);
    await page.getByRole("button", { name: "Calldata" }).click();
    const calldata = readFileSync(circuitFiles("mul", scheme).calldata, "utf8");
    expect(await page.locator(".command code", { hasText: /^\[/ }).textContent()).toBe(calldata);
    expect(await page.locator(":focus").allTextContents()).toEqual(["Calldata for a verifier contract"]);
  });

  test.for(["0.16-groth16-range-keccak256", "0.16-plonk-plain"])(
    "gnark's %s proof has calldata",
    async (name) => {
      const { system, vk, commitment_hash, proof, public: witness } = gnarkVector(name);
      const publicInputs = publicWitness(witness);
      const signals = [{ name: "value", count: publicInputs.length }];
      await client.circuits.put(name, { system, verifying_key: vk, commitment_hash, signals } as never);
      const { task_id } = await client.tasks.submit(name, { input: {} });
      await completeAndOpen(name, { proof, public_inputs: publicInputs });
      await page.getByRole("button", { name: "Calldata" }).click();
      await page.getByText(String(await client.tasks.proof(task_id, { file: "calldata" }))).waitFor();
    },
  );

  test.for(["evm", "noir-recursive"] as const)(
    "a Noir proof has calldata only for the EVM (%s)",
    async (target) => {
      const { definition, input, proof, public_inputs } = recordedNoir(target);
      await client.circuits.put(target, definition);
      const { task_id } = await client.tasks.submit(target, { input });
      await completeAndOpen(target, { proof, public_inputs });
      await page.getByRole("button", { name: "proof.json" }).waitFor();
      const button = page.getByRole("button", { name: "Calldata" });
      if (target !== "evm") return expect(await button.count()).toBe(0);
      await button.click();
      const shown = page.locator(".command code", { hasText: /^0x/ });
      expect(await shown.textContent()).toBe(await client.tasks.proof(task_id, { file: "calldata" }));
    },
  );

  test("the form accepts a pasted input.json, and keeps every digit", async () => {
    await client.circuits.put("pasted", {
      system: "groth16",
      verifying_key: recorded("mul").verifying_key,
      signals: [{ name: "o" }, { name: "p", from: "input" }],
      inputs: [{ name: "p" }, { name: "balances", count: 2 }],
    });
    await page.goto("/dashboard#/submit/pasted");
    await page.getByRole("button", { name: "Paste input.json" }).click();
    await page.getByLabel("Contents of input.json").fill("[1]");
    await page.getByText("This isn't a JSON object").waitFor();
    await page
      .getByLabel("Contents of input.json")
      .fill('{\n "balances": [1, 12345678901234567891],\n "p": 7\n}');
    expect(await page.getByLabel("Value of p", { exact: true }).inputValue()).toBe("7");
    const sent = page.waitForRequest("**/api/v1/tasks/pasted");
    await page.getByRole("button", { name: "Prove", exact: true }).click();
    expect((await sent).postDataJSON()).toEqual({
      input: { p: "7", balances: ["1", "12345678901234567891"] },
    });
    await page.waitForURL(/#\/tasks\//);
    await client.tasks.cancel(page.url().slice(-36));
  });

  test("a long list of public inputs is collapsed", async () => {
    const { verifying_key, proof, public_inputs } = recorded("bits");
    await client.circuits.put("bits", {
      system: "groth16",
      verifying_key,
      signals: [{ name: "bit", count: public_inputs.length }],
    });
    await client.tasks.submit("bits", { input: {} });
    await completeAndOpen("bits", { proof, public_inputs });
    await page.getByText("bit[15]").waitFor();
    expect(await page.locator(".statement dt").count()).toBe(16);
    await page.getByRole("button", { name: "Show all" }).click();
    await page.getByText(`bit[${public_inputs.length - 1}]`).waitFor();
  });

  test("a circuit's inputs appear on its page and in the form, and a failed task shows how to reproduce it", async () => {
    await client.circuits.put("listed", {
      system: "groth16",
      verifying_key: recorded("mul").verifying_key,
      signals: [{ name: "o" }, { name: "p", from: "input" }],
      inputs: [{ name: "p" }, { name: "balances", count: 4 }],
    });
    for (const view of ["circuits", "submit"]) {
      await page.goto(`/dashboard#/${view}/listed`);
      await page.getByText(view === "submit" ? "expects p, balances[4]" : "p, balances[4]").waitFor();
    }
    const { task_id } = await client.tasks.submit("listed", { input: { p: 2 } });
    const worker = { worker_id: "failing", boot_id: "boot", max_concurrent_tasks: 1 };
    await client.workers.register({ ...worker, circuits: [await client.circuits.get("listed")] });
    const [lease] = await client.workers.pull("failing", { boot_id: "boot", max: 1, wait: 10 });
    const failure = { error_code: "invalid-input", message: "a constraint failed", retryable: false };
    await client.workers.fail(lease?.lease_id ?? "", { worker_id: "failing", ...failure });
    await page.goto(`/dashboard#/tasks/${task_id}`);
    await page.getByText(`troika pool --try ${task_id} --provers-file`).waitFor();

    // The overview must still admit the failure once its task is gone.
    await client.tasks.delete(task_id);
    await page.goto("/dashboard#/");
    await page.locator(".nothing", { hasText: /1 task has failed since/ }).waitFor({ state: "attached" });
    expect(await page.locator("main").textContent()).not.toContain("No task has failed");
  });

  test("an external result is listed with the task's files, and is never labeled as verified", async () => {
    await client.circuits.put("stark", { system: "external" });
    const input = await client.files.upload(seededBytes("input", 3_000));
    const result = await client.files.upload(seededBytes("result", 15_000));
    const { task_id } = await client.tasks.submit("stark", {
      input: {},
      files: { block: { file_id: input.file_id } },
    });
    const listed = async (hasText: RegExp, { file_id, sha256 }: typeof input): Promise<void> => {
      for (const id of [file_id, sha256])
        await page.locator(".statement div", { hasText }).getByTitle(id).waitFor();
    };
    await page.goto(`/dashboard#/tasks/${task_id}`);
    await listed(/block.*3\.0 kB/, input);
    await page.getByText("It needs one for stark that supports files").waitFor();
    expect(await page.locator(".task-header").textContent()).not.toContain("verified");
    await completeAndOpen("stark", { proof: { file_id: result.file_id } });
    await listed(/Result.*15\.0 kB/, result);
    await page.locator(".task-header").getByText("not verified").waitFor();
    expect(await page.locator("main").textContent()).not.toMatch(/Verif/);
    for (const view of ["tasks", "log"]) {
      await page.goto(`/dashboard#/${view}`);
      await page.locator(`table.${view} tr`, { hasText: /not verified/ }).waitFor();
    }
  });
});

/** Runs `examples/browser` with its one command, and uses the page in Chromium. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { numberToBytesLE } from "@noble/curves/utils.js";
import type { Browser } from "playwright-core";
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { checkStatement } from "../../examples/browser/statement.ts";
import { type Client, createClient } from "../../src/client/index.ts";
import { FIELD_ORDER } from "../../src/proofs/encoding/field.ts";
import { eventually } from "../cluster/harness.ts";
import { examplesOf } from "../docs/examples.ts";
import { killOnExit, removeOnExit } from "../support/children.ts";
import { browserMissing, launchBrowser, visit } from "./browser.ts";

const [A, B] = [982451653987n, 715827883451n];
const INPUT = { n: `${A * B}`, a: `${A}`, b: `${B}` };
const SLOW = { timeout: 120_000 };

describe.skipIf(browserMissing() !== undefined)("the example for browsers", () => {
  let example: ChildProcess;
  let output = "";
  let origin: string;
  let client: Client;
  let browser: Browser;

  beforeAll(async () => {
    const [, ...command] = examplesOf("browser")[0]?.text.trim().split(" ") ?? [];
    example = killOnExit(spawn(process.execPath, [...command, "--port", "0"]));
    for (const stream of [example.stdout, example.stderr]) stream?.on("data", (chunk) => (output += chunk));
    browser = await launchBrowser();
    await vi.waitFor(() => expect(output).toContain("Open "), SLOW);
    origin = /Open (\S+)/.exec(output)?.[1] ?? "";
    client = createClient({ url: /(\S+)\/dashboard/.exec(output)?.[1] ?? "" });
  }, 180_000);
  afterAll(async () => {
    await browser?.close();
    if (example.exitCode !== null) return;
    const exited = once(example, "exit");
    example.kill("SIGINT");
    await exited;
  });

  async function open() {
    const { page, faults } = await visit(browser, origin);
    onTestFinished(() => page.context().close());
    await page.goto("/");
    async function prove(input: object): Promise<void> {
      await page.getByLabel("Input").fill(JSON.stringify(input));
      await page.getByRole("button", { name: "Prove" }).click();
    }
    const shows = (text: string) => page.getByRole("status").getByText(text).waitFor(SLOW);
    return { page, faults, prove, shows };
  }

  const post = (body: object) =>
    fetch(`${origin}/proofs`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify(body),
    });

  test(
    "the page gets a proof, and neither the server nor the cluster sees the private inputs",
    SLOW,
    async () => {
      const { page, faults, prove, shows } = await open();
      const sent: Promise<string>[] = [];
      page.on("request", (request) => {
        sent.push(
          request
            .allHeaders()
            .then((headers) => JSON.stringify([request.url(), headers, request.postData()])),
        );
      });
      await client.circuits.pause("factors");
      await prove(INPUT);
      await shows("Waiting for a prover");
      let stored = "";
      for await (const line of client.cluster.export()) stored += `${line}\n`;
      await client.circuits.resume("factors");
      await shows("has verified the proof");
      expect(await page.locator("#values").textContent()).toBe(`n = ${INPUT.n} (as you asked)`);
      expect(faults).toEqual([]);

      for (const seen of [(await Promise.all(sent)).join("\n"), stored]) {
        expect(seen).toContain(INPUT.n);
        const armor = /BEGIN AGE ENCRYPTED FILE-----(.*?)-----END/.exec(seen)?.[1] ?? "";
        const decoded = Buffer.from(armor.replaceAll(/\\+n/g, ""), "base64").toString("latin1");
        expect(decoded).toMatch(/^age-encryption\.org\/v1/);
        for (const secret of [INPUT.a, INPUT.b]) expect(seen + decoded + output).not.toContain(secret);
      }
      await expect(client.tasks.submit("factors", { input: INPUT })).rejects.toThrow("sealed");
    },
  );

  test("the page rejects a valid proof of another statement, and a forged one", SLOW, async () => {
    const { page, prove, shows } = await open();
    const [first] = (await client.tasks.list({ status: "completed" })).items;
    const { proof, public_inputs } = await client.tasks.get(first?.task_id ?? "");
    for (const [values, message] of [
      [public_inputs, "for a different value of n"],
      [["35"], "The proof is invalid"],
    ] as const) {
      const json = { status: "completed", proof, public_inputs: values };
      await page.route("**/proofs/*", (route) => route.fulfill({ json }));
      await prove({ n: "35", a: "5", b: "7" });
      await shows(message);
    }
  });

  test("the page reports an input that violates a constraint", SLOW, async () => {
    const { prove, shows } = await open();
    await prove({ n: "35", a: "5", b: "8" });
    await shows("There is no proof: invalid-input");
  });

  test("the server forwards only the input and envelope, hides other tasks, and limits a visitor", async () => {
    const { page, prove } = await open();
    await page.route("**/proofs", (route) => route.abort());
    const request = page.waitForRequest("**/proofs");
    await prove({ n: "77", a: "7", b: "11" });
    const body = (await request).postDataJSON();

    const { ticket } = (await (await post({ ...body, priority: 100, tags: ["x"] })).json()) as {
      ticket: string;
    };
    const [task] = (await client.tasks.list({ limit: 1 })).items;
    expect(task).toMatchObject({ priority: 0, deadline: expect.any(String) });
    expect(task?.tags ?? []).toEqual([]);
    await eventually("the task is proved", async () => {
      const seen = (await (await fetch(`${origin}/proofs/${ticket}`)).json()) as object;
      return Object.keys(seen).join() === "status,proof,public_inputs";
    });
    for (const path of [`proofs/${task?.task_id}`, "proofs", "api/v1/tasks"])
      expect((await fetch(`${origin}/${path}`)).status).toBe(404);

    expect((await post({ ...body, input: { n: "77", a: "7" } })).status).toBe(400);
    expect((await post({ ...body, envelope: "x".repeat(100_000) })).status).toBe(413);
    const burst = await Promise.all(Array.from({ length: 12 }, () => post(body)));
    expect(new Set(burst.map(({ status }) => status))).toEqual(new Set([202, 429]));
    expect(burst.filter(({ ok }) => ok).length).toBeLessThan(10);
  });
});

test.for([
  ["warns about a development key", [], false, /^Warning: .*may be able to forge proofs/m, 0],
  ["refuses to register a stale key", [], true, /may reveal a private input/, 1],
  [
    "warns about a stale key for your own cluster",
    ["--recipient", "age1"],
    true,
    /^Warning: .*may reveal a private input/m,
    0,
  ],
] as const)("the example %s", SLOW, async ([, flags, isStale, message, exitCode]) => {
  const build = removeOnExit(mkdtempSync(join(tmpdir(), "troika-stale-")));
  cpSync("examples/browser/circuit", build, { recursive: true });
  // A build without public signals: a section that we skip, and then the header of an .r1cs file.
  const prime = new Uint32Array(numberToBytesLE(FIELD_ORDER, 32).buffer);
  const words = [1, 2, 2, 4, 0, 0, 1, 64, 0, 32, ...prime, 4, 0, 0, 3, 4, 0, 1];
  const r1cs = Buffer.concat([Buffer.from("r1cs"), Buffer.from(Uint32Array.from(words).buffer)]);
  if (isStale) writeFileSync(join(build, "factors.r1cs"), r1cs);
  const files = ["wasm", "zkey", "sym"].map((kind) => `--${kind}=${join(build, `factors.${kind}`)}`);
  const args = ["examples/browser/start.ts", "--port=0", ...files, ...flags];
  const env = { ...process.env, TROIKA_URL: "http://127.0.0.1:1" };
  const example = killOnExit(spawn(process.execPath, args, { env }));
  const [errors, closed] = [text(example.stderr), once(example, "close")];
  example.stdout.on("data", (chunk) => String(chunk).includes("Open ") && example.kill("SIGINT"));
  await closed;
  expect([await errors, example.exitCode]).toEqual([expect.stringMatching(message), exitCode]);
});

describe("the example's check of the statement", () => {
  const signals = ["out", "m[0][0]", "m[0][1]", "p.y", "p.x"];
  const values = ["9", "15", "96", "3", "4"];

  test.each([
    { m: [["15", -1]], p: { x: 4, y: "0x3" } },
    { m: ["15", "96"], p: [3, 4] },
    { m: [15, 96], "p.x": 4, "p.y": 3 },
  ])("accepts %j", (input) => {
    const checked = checkStatement(signals, input, values, 97n);
    expect(checked.map(({ isFromInput }) => isFromInput)).toEqual([false, true, true, true, true]);
  });

  test.each([
    { m: [96, 15], p: [3, 4] },
    { m: [15, 96], p: { x: 3, y: 4 } },
    { m: [15], p: [3, 4] },
  ])("rejects %j", (input) => {
    expect(() => checkStatement(signals, input, values, 97n)).toThrow("different value");
  });
});

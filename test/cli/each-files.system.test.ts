/**
 * Tests `submit --each --as-file`, how a run's tasks are named, and what commands report while the prover is
 * broken.
 */
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { buffer } from "node:stream/consumers";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { createProgram, run } from "../../cli/program.ts";
import { Problem } from "../../process/problem.ts";
import type { LeaseOffer } from "../../src/api/workers.ts";
import { type Client, createClient } from "../../src/client/index.ts";
import { newIdentity } from "../../src/client/sealed.ts";
import { type Cluster, eventually, ready, startCluster } from "../cluster/harness.ts";
import { troika } from "./in-process.ts";

let cluster: Cluster;
let client: Client;
beforeAll(async () => {
  const variables = {
    REPLICAS: "1",
    LEASE_MS: "3600000",
    INPUT_RETENTION: "until-proved",
    FILE_STORAGE_MB: "2",
  };
  cluster = await startCluster({ variables });
  await ready(cluster);
  client = createClient({ url: cluster.url });
  for (const name of ["block", "echo", "broken"]) await client.circuits.put(name, { system: "external" });
});
afterAll(() => cluster.stop());

const path = (name: string): string => join(cluster.directory, name);

function written(name: string, content: string | Uint8Array): string {
  mkdirSync(dirname(path(name)), { recursive: true });
  writeFileSync(path(name), content);
  return path(name);
}

/** Runs `submit`, and returns its output followed by its error message, if any. */
async function submit(...args: readonly string[]): Promise<string> {
  const lines: string[] = [];
  const spies = (["log", "error"] as const).map((name) =>
    vi.spyOn(console, name).mockImplementation((line) => void lines.push(line)),
  );
  const problem = await run(await createProgram("submit"), ["submit", ...args, "--url", cluster.url])
    .catch((error: unknown) => (error instanceof Problem ? error : Promise.reject(error)))
    .finally(() => spies.map((spy) => spy.mockRestore()));
  return [...lines, problem?.message ?? ""].join("\n").replaceAll(`${cluster.directory}/`, "");
}

const printed = async (...args: readonly string[]) => (await troika(...args, "--url", cluster.url)).output;
const namesOf = async (tag: string) =>
  (await client.tasks.list({ tag })).items.map(({ name }) => name).sort();

/** Registers a fake worker for the circuit, and returns methods to control it. */
async function workerFor(circuit: string, workerId: string) {
  const worker = { worker_id: workerId, boot_id: "boot" };
  const circuits = [await client.circuits.get(circuit)];
  await client.workers.register({ ...worker, max_concurrent_tasks: 1, circuits, capabilities: ["files"] });
  const stop = new AbortController();
  onTestFinished(async () => {
    stop.abort();
    await client.workers.remove(workerId);
  });
  const driven = {
    async take(): Promise<LeaseOffer> {
      for (;;)
        for (const lease of await client.workers.pull(workerId, { ...worker, max: 1, wait: 5 }, stop))
          return lease;
    },
    complete: async ({ lease_id }: LeaseOffer, result: string) =>
      client.workers.complete(lease_id, { ...worker, proof: await client.files.upload(Buffer.from(result)) }),
    fail: ({ lease_id }: LeaseOffer, message: string, retryable = false) =>
      client.workers.fail(lease_id, { ...worker, error_code: "exit-1", message, retryable }),
    /**
     * Completes tasks until the test ends. Each result echoes the task's input and the first bytes of its
     * files. The task fails if a file starts with `bad`.
     */
    echo(): void {
      const proving = async (): Promise<void> => {
        for (;;) {
          const lease = await driven.take();
          const parts = [JSON.stringify(lease.input)];
          for (const [name, file] of Object.entries(lease.files ?? {}).sort()) {
            const { file_id, extension = "" } = Object(file);
            const bytes = await buffer(client.files.read(file_id));
            parts.push(`${name}${extension}=${bytes.subarray(0, 8)}`);
          }
          const result = parts.join(" ");
          await (result.includes("=bad")
            ? driven.fail(lease, "no receipts")
            : driven.complete(lease, result));
        }
      };
      proving().catch((error: unknown) => expect(stop.signal.aborted || error).toBe(true));
    },
  };
  return driven;
}

const results = (out: string): Record<string, string> =>
  Object.fromEntries(
    readdirSync(path(out)).flatMap((name) =>
      name.startsWith(".") ? [] : [[name, readFileSync(path(join(out, name, "result.bin")), "utf8")]],
    ),
  );

test("each file in a directory becomes a task named after it, and a rerun proves only the failures", async () => {
  const long = `${"ü".repeat(125)}.bin`;
  const contents = {
    "7.bin": "seven",
    "7.ssz": "other",
    "-a <b>\n\u001b[2J": "odd",
    empty: "",
    [long]: "long",
  };
  for (const [name, content] of Object.entries({ ...contents, "8.bin": "bad" }))
    written(`blocks/${name}`, content);
  const downloadMarks = ["7.bin:Zone.Identifier", "7.ssz\uF03AZone.Identifier"];
  for (const name of [".DS_Store", "._7.bin", "Thumbs.db", "old/6.bin", ...downloadMarks])
    written(`blocks/${name}`, "bad");
  symlinkSync(written("elsewhere.bin", "linked"), path("blocks/link.bin"));
  const flags = ["block", '{"chain":1}', "--each", path("blocks"), "--as-file", "block", "--tag", "run"];
  flags.push("--file", `key=${written("key", "shared")}`, "--out", path("proofs"));
  (await workerFor("block", "gpu")).echo();

  expect(await submit(...flags)).toMatch(
    /Skipping old\.\nblocks\/8\.bin: exit-1: no receipts \(task \S+\)\n6 of 7 results are in proofs\.\n1 of 7 inputs failed/,
  );
  const resultOf = (file: string) => `{"chain":1} block${file} key=shared`;
  expect(results("proofs")).toEqual({
    "7.bin": resultOf(".bin=seven"),
    "7.ssz": resultOf(".ssz=other"),
    "-a <b>\n\u001b[2J": resultOf("=odd"),
    empty: resultOf("="),
    "link.bin": resultOf(".bin=linked"),
    [long]: resultOf(".bin=long"),
  });
  const cut = `…${long.slice(-99)}`;
  expect(await namesOf("run")).toEqual([
    "-a <b>\n\u001b[2J",
    "7.bin",
    "7.ssz",
    "8.bin",
    "empty",
    "link.bin",
    cut,
  ]);
  const listed = await printed("tasks", "--tag", "run");
  expect(listed).toMatch(/^NAME +TASK.*\n8\.bin +[\w-]{36} +failed/s);
  expect(listed).toContain("-a <b>\\n\\u001b[2J");
  const [{ task_id = "" } = {}] = (await client.tasks.list({ tag: "run", status: "failed" })).items;
  await expect(printed("watch", task_id)).rejects.toThrow(`Task 8.bin (${task_id}) failed`);

  written("blocks/8.bin", "eight");
  expect(await submit(...flags)).toContain("7 of 7 results are in proofs, 6 of them from an earlier run.");
  expect(await namesOf("run")).toHaveLength(8);

  written("blocks/7.bin", "SEVEN");
  symlinkSync(path("nowhere"), path("blocks/9.bin"));
  expect(await submit(...flags)).toMatch(
    /Nothing was submitted:\nproofs\/7\.bin already exists.* blocks\/7\.bin.*\nblocks\/9\.bin doesn't exist/,
  );
});

test("changing or deleting a file mid-run affects only its task, and a full store only delays the run", async () => {
  for (let nth = 10; nth < 25; nth++) written(`large/${nth}`, Buffer.alloc(450_000, `${nth}`));
  const running = submit("block", "--each", path("large"), "--as-file", "block", "--out", path("of-large"));
  const worker = await workerFor("block", "gpu");
  const first = await worker.take();
  // Only four files fit in the store, so the last ones haven't been read for upload yet.
  written("large/23", "changed!");
  rmSync(path("large/24"));
  await worker.complete(first, "first");
  worker.echo();
  expect(await running).toMatch(
    /Waiting to retry: .*FILE_STORAGE_MB.*large\/24: .*doesn't exist.*\n14 of 15 results/s,
  );
  expect(results("of-large")[23]).toBe("{} block=changed!");
});

test.each([
  [["block", "--as-file", "a", "--each", "in/", "--out", "in"], "must be different directories"],
  [["block", "--as-file", "a"], "requires --each"],
  [["block", "--as-file", "A.bin", "--each", "."], "--as-file must be a name"],
  [["merkle", "--as-file", "a", "--each", ".", "--no-wait"], "--as-file is only for registered circuits"],
  [["block", "--as-file", "a", "--each", "package.json", "--no-wait"], "package.json isn't a directory"],
  [["block", "--as-file", "a", "--file", "a=package.json", "--each", "."], "both use the name a"],
])("rejects %j", async (args, message) => {
  expect(await submit(...args)).toContain(message);
});

test("tasks are named after their file and line, never after the input's content", async () => {
  const lines = ['{"name":"secret"}', "", '{"input":{"n":1},"name":"own"}', '{"n":2}'];
  written("json/block-7.json", '{"n":3}');
  for (const each of [written("deep/inputs.jsonl", lines.join("\n")), path("json")])
    expect(await submit("echo", "--each", each, "--no-wait", "--tag", "lines")).not.toContain("warning");
  expect(await namesOf("lines")).toEqual(["block-7.json", "inputs.jsonl:1", "inputs.jsonl:4", "own"]);
  await client.tasks.bulk({ action: "cancel", filter: { tag: "lines" } });
});

test("a run started by release 0.4.0 resumes from its saved result and its journal", async () => {
  cpSync(new URL("each-of-0.4.0", import.meta.url), path("released"), { recursive: true });
  const plain = ["echo", "--each", path("released/inputs.jsonl"), "--out", path("released/plain")];
  expect(await submit(...plain)).toBe(
    "1 of 1 results are in released/plain, 1 of them from an earlier run.\n",
  );

  const records = path("released/sealed/.troika-each");
  const [entry = ""] = readdirSync(records).filter((name) => name.endsWith(".sealed"));
  const { body, idempotency_key } = JSON.parse(readFileSync(join(records, entry), "utf8"));
  const { task_id } = await client.tasks.submit("echo", body, { idempotency_key });
  const sealed = [...plain.slice(0, 3), "--out", path("released/sealed"), "--seal", body.sealed.recipient];
  expect(await submit(...sealed, "--no-wait")).toContain("1 of 1 inputs were submitted");
  expect((await client.tasks.list({ circuit: "echo", status: "pending" })).items).toMatchObject([
    { task_id },
  ]);
  await client.tasks.cancel(task_id);
});

test("a truncated journal entry fails only its own input, and the message names the file", async () => {
  const out = path("truncated");
  for (const name of ["21", "22"]) written(`cut/${name}`, name);
  const { recipient } = await newIdentity();
  const flags = ["echo", "--each", path("cut"), "--as-file", "data", "--out", out];
  flags.push("--seal", recipient, "--tag", "cut", "--no-wait");
  await submit(...flags);
  const records = `${out}.troika-each`;
  const entry = join(records, readdirSync(records).find((name) => name.endsWith(".sealed")) ?? "");
  writeFileSync(entry, readFileSync(entry).subarray(0, 20));
  const printed = await submit(...flags);
  expect(printed).toMatch(/truncated\.troika-each\/\w{64}\.sealed is damaged.* Delete it/);
  expect(printed).toContain("1 of 2 inputs were submitted");
  rmSync(entry);
  expect(await submit(...flags)).toContain("2 of 2 inputs were submitted");
  expect((await client.tasks.bulk({ action: "cancel", filter: { tag: "cut" } })).changed).toBe(2);
});

test("tasks retried during the run don't count as failed, and --worker finds them by pool name", async () => {
  const lines = written("retried.jsonl", '{"n":11}\n{"n":12}\n{"n":13}');
  const running = submit("echo", "--each", lines, "--out", path("retried"));
  const worker = await workerFor("echo", "pool.echo");
  await worker.fail(await worker.take(), "no CUDA device");
  await worker.complete(await worker.take(), "second");
  // The run processes finished tasks in order, so once the second result is saved, it has seen the first
  // task's failure.
  await eventually("a saved result", async () => Object.keys(results("retried")).length === 1);
  const last = await worker.take();
  await client.tasks.retry(
    (await client.tasks.list({ circuit: "echo", status: "failed" })).items[0]?.task_id ?? "",
  );
  await worker.complete(last, "third");
  await worker.complete(await worker.take(), "first");
  expect(await running).toBe("3 of 3 results are in retried.\n");
  expect((await printed("tasks", "--worker", "pool")).match(/completed/g)).toHaveLength(3);
  expect(await printed("delete", "--worker", "pool", "--dry-run")).toMatch(/^3 matched/);
});

test("while the only prover fails every task, commands show the error instead of a time estimate", async () => {
  const lines = Array.from({ length: 30 }, (_, n) => `{"n":${n}}`).join("\n");
  const shown: string[] = [];
  const write = vi.spyOn(process.stderr, "write").mockImplementation((text) => shown.push(String(text)) > 0);
  const { isTTY, columns } = process.stderr;
  Object.assign(process.stderr, { isTTY: true, columns: 200 });
  onTestFinished(() => {
    write.mockRestore();
    Object.assign(process.stderr, { isTTY, columns });
  });
  const running = submit("broken", "--each", written("broken.jsonl", lines), "--out", path("of-broken"));
  const worker = await workerFor("broken", "gpu-7");
  await worker.complete(await worker.take(), "proof");
  for (let nth = 0; nth < 10; nth++) await worker.fail(await worker.take(), "no CUDA device");
  const line = /10 failed, waiting for a worker to be fixed: exit-1: no CUDA device \(\d+ s\)$/;
  await eventually("the run says so", async () => line.test(shown.at(-1) ?? ""), 30_000);
  const { circuits, failing_workers } = await client.overview();
  expect([circuits?.broken?.finish_ms, failing_workers]).toEqual([
    undefined,
    [{ worker_id: "gpu-7", failures: 10 }],
  ]);
  await client.tasks.bulk({ action: "cancel", filter: { circuit: "broken" } });
  await running;

  await client.tasks.submit("broken", { input: { n: "more" } });
  expect(await printed("circuits")).toMatch(
    /broken .* 1 open, waiting for a worker to be fixed\n.*broken on gpu-7 is waiting for a worker to be fixed: exit-1: no CUDA device\n$/s,
  );
  expect(await printed("workers")).toMatch(
    /gpu-7 +active, failing .*10 of these tasks failed.*no CUDA device/s,
  );
  expect(await (await fetch(`${cluster.url}/metrics`)).text()).toMatch(/^coordinator_workers_failing\S* 1$/m);
});

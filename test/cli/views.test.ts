/** Tests what `tasks`, `workers`, `status` and `circuits` print on a terminal and in a pipe. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Client, createClient } from "../../src/client/index.ts";
import { FAILING_THRESHOLD } from "../../src/state-machine/records.ts";
import { CIRCUITS, circuitFiles } from "../circuits/index.ts";
import { type Cluster, ready, startCluster } from "../cluster/harness.ts";
import { LONG_LEASES } from "../cluster/provers.ts";
import { inTerminal, outcomeOf, troika } from "./in-process.ts";

const ADVICE = "Give the machine or container more memory";
const TOO_LARGE = `a proof needs about 3 GB and the pool itself 840 MB, but this pool has 1.72 GB (MEMORY_GB), ${"and so on, ".repeat(20)}which is too little. ${ADVICE}`;

let cluster: Cluster;
let client: Client;
beforeAll(async () => {
  cluster = await startCluster({ variables: { ...LONG_LEASES, BENCH: "on", REPLICAS: "1" } });
  await ready(cluster);
  client = createClient({ url: cluster.url });
});
afterAll(() => cluster.stop());

const shown = (columns: number, ...args: readonly string[]) =>
  inTerminal(columns, ...args, "--url", cluster.url);
const piped = async (...args: readonly string[]) => (await troika(...args, "--url", cluster.url)).output;
const unwrapped = (text: string): string => text.replaceAll(/\n +/g, " ");

/** Lists the lines that are too wide, apart from commands, which are never wrapped. */
function overflowing(text: string, columns: number): readonly string[] {
  const width = (line: string): number => line.replaceAll(/\p{sc=Han}/gu, "..").length;
  return text.split("\n").filter((line) => width(line) > columns && !line.startsWith("  npm run troika"));
}

/** Registers an external circuit and a worker for it, both with this name. */
async function workerFor(name: string, labels: Record<string, string> = {}, builtIn: readonly string[] = []) {
  await client.circuits.put(name, { system: "external" });
  const worker = { worker_id: name, boot_id: "boot" };
  const circuits = await Promise.all([...builtIn, name].map((circuit) => client.circuits.get(circuit)));
  await client.workers.register({
    ...worker,
    max_concurrent_tasks: 1,
    circuits,
    labels,
    capabilities: ["files"],
  });
  return async (failure?: { error_code: string; message: string; retryable?: boolean }) => {
    const [lease] = await client.workers.pull(name, { ...worker, max: 1, wait: 10 });
    if (lease === undefined) throw new Error("no task was granted");
    if (failure !== undefined) await client.workers.fail(lease.lease_id, { ...worker, ...failure });
    return lease;
  };
}

test("tasks ID starts with why a task is waiting, omits internal fields, and ends with the remedy", async () => {
  await workerFor("small");
  const requires = { gpu: "a'; reboot\u001b[2J" };
  const { task_id } = await client.tasks.submit("small", { input: {}, requires });
  const text = await piped("tasks", task_id);
  expect(text).toMatch(new RegExp(`^Task ${task_id} is waiting\\.\\n  No worker for small meets`));
  expect(text).not.toMatch(/created_index|losses|circuit_type|Priority|\{"for"|(?!\n)\p{Cc}/u);
  expect(text).toContain(
    String.raw`pool --provers-file FILE --labels 'gpu=a'\''; reboot\u001b[2J' --url ${cluster.url}`,
  );
  expect(await shown(100, "status")).toMatch(/^1 small task matches no worker\.$/m);
  // Neither a task that has only just started to wait nor a single replica fails a monitor.
  const check = await troika("status", "--check", "--url", cluster.url);
  expect(check.output).toMatch(/^1 small task matches no worker\.$.*only one voter.*^Nothing is urgent\.$/ms);
  await client.tasks.cancel(task_id);
});

test("tasks ID lists each attempt's outcome, and the errors that differ", async () => {
  const attempt = await workerFor("flaky");
  const { task_id } = await client.tasks.submit("flaky", { input: {}, name: "block 7" });
  await attempt({ error_code: "crash", message: "first" });
  await attempt({ error_code: "crash", message: "Traceback\n  line 3\nsecond", retryable: false });
  const text = await shown(80, "tasks", task_id);
  expect(text).toMatch(/^Task block 7 \(\S+\) failed\.\n {2}crash: Traceback\n {4}line 3\n {2}second\n\n/);
  expect(text).toMatch(
    /^Attempts \(2 of 4 used\)\n {2}1 {2}flaky failed after .*\n {5}crash: first\n {2}2 {2}flaky failed after .*\n\n/m,
  );
  expect(text).toContain(`retry ${task_id} --url`);
  expect(overflowing(text, 80)).toEqual([]);
});

test("tasks ID shows a completed task's times and how to save its proof, but not the proof", async () => {
  const attempt = await workerFor("done", {}, ["noop"]);
  const { task_id } = await client.tasks.submit("noop", { data: "done" });
  const { lease_id, public_inputs } = await attempt();
  const result = { proof: {}, public_inputs: public_inputs.map(String) };
  await client.workers.complete(lease_id, { worker_id: "done", ...result });
  const text = await shown(120, "tasks", task_id);
  expect(text).toMatch(/^Task \S+ completed\..*^Waited +\d.*^Ran +\d.*done proved in /ms);
  expect(text).toContain(`proof ${task_id} --out DIR`);
  expect(text).not.toMatch(/\{\}|\d{20}/);
  await client.workers.remove("done");
});

test.each([80, 100, 120])("tasks fits %i columns, and keeps an error's advice", async (columns) => {
  const circuit = `a-circuit-with-a-long-name-${columns}`;
  const attempt = await workerFor(circuit);
  await client.tasks.submit(circuit, { input: {}, name: "注文".repeat(40), tags: ["t".repeat(60)] });
  await attempt({ error_code: "out-of-memory", message: TOO_LARGE, retryable: false });
  await client.tasks.submit(circuit, { input: { n: 2 }, name: "\u001b[2J\nforged" });
  await attempt();
  const text = await shown(columns, "tasks", "--circuit", circuit);
  expect(overflowing(text, columns)).toEqual([]);
  expect(text).toMatch(/^TASK +NAME +STATUS +DETAIL +CIRCUIT .*AGE/);
  expect(text).toMatch(/ failed +out-of-memory /);
  expect(text).not.toMatch(/\d{4}-\d\d-\d\dT|^forged|(?!\n)\p{Cc}/mu);
  expect(unwrapped(text)).toContain(`… ${ADVICE}`);
  await client.workers.remove(circuit);
  await client.tasks.bulk({ action: "cancel", filter: { circuit } });
});

test("the IDs and statuses that tasks prints after a burst work in other commands", async () => {
  const items = Array.from({ length: 500 }, (_, n) => ({ circuit: "noop", input: { data: `burst ${n}` } }));
  await client.tasks.batch([...items, { circuit: "noop", input: { data: "one more" } }]);
  const text = await shown(100, "tasks", "--status", "waiting", "--limit", "500");
  const ids = text.match(/^[0-9a-f]+(?= +waiting )/gm) ?? [];
  const listed = await client.tasks.list({ status: "pending", limit: 500 });
  // Only the last group of an ID is entirely random.
  expect(ids).toEqual(listed.items.map(({ task_id }) => task_id.split("-").at(-1)));
  expect(await piped("cancel", ids.at(-1) ?? "")).toContain(listed.items.at(-1)?.task_id);
  await client.tasks.submit("noop", { data: "another" });
  for (const more of [text, await piped("tasks", "--limit", "500")])
    expect(more).toMatch(/^There are more tasks\. Filter them .* --created-before\.$/m);
  await client.tasks.bulk({ action: "cancel", filter: { circuit: "noop" } });
});

test("workers and status start with the machines that need attention, and show one state for each", async () => {
  await workerFor("healthy", { gpu: "l4" }, ["merkle", "range", "preimage"]);
  const attempt = await workerFor("broken");
  // Without a proof, the failures would be blamed on the circuit.
  await client.tasks.submit("broken", { input: {} });
  const proof = await client.files.upload(Buffer.from("1"));
  await client.workers.complete((await attempt()).lease_id, { worker_id: "broken", proof });
  for (let n = 0; n < FAILING_THRESHOLD; n++) {
    await client.tasks.submit("broken", { input: { n } });
    await attempt({ error_code: "out-of-memory", message: TOO_LARGE, retryable: false });
  }
  await workerFor("leaving");
  await client.workers.drain("leaving");
  const { task_id } = await client.tasks.submit("leaving", { input: {} });

  for (const command of ["workers", "status"]) {
    const text = await shown(80, command);
    const [concerns = ""] = text.split("\n\n");
    expect(unwrapped(concerns)).toMatch(
      new RegExp(`^broken is failing\\. .* ${ADVICE}\\nleaving is draining`, "m"),
    );
    expect(concerns).toContain("1 leaving task is waiting.");
    expect(text).toMatch(/^POOL .*\nbroken +failing +0 of 1 busy .*\nleaving +draining /m);
    expect(text).toMatch(/^healthy +active +0 of 1 busy +healthy, merkle and 2 more +gpu=l4$/m);
    expect(overflowing(text, 80)).toEqual([]);

    const table = await piped(command);
    expect(table).toMatch(/^POOL +STATE +SLOTS +CIRCUITS +SINCE$/m);
    expect(table).toMatch(/^broken +active, failing\S* .*0\/1 +broken +\d{4}-\S+Z$/m);
    expect(table).toMatch(/^leaving +active, draining +0\/1 /m);
  }
  const check = await outcomeOf("status", "--check", "--url", cluster.url);
  expect(check.output).toMatch(/^broken failed all recent tasks\.$/m);
  expect(check.failure).toMatchObject({ message: "1 problem needs attention." });
  expect(await piped("status")).toMatch(/^REPLICA +ROLE +TERM +COMMIT +APPLIED +LOG +PARTITION +ADDRESS\n/);
  expect(await shown(80, "workers", "healthy")).toContain("Circuits: healthy, merkle, ");
  expect(await piped("tasks", task_id)).toContain("leaving could prove leaving, but it is draining");
  await client.tasks.cancel(task_id);
});

test("circuits add accepts --try @FILE, and the views name the protocol and curve", async () => {
  const { wasm, zkey } = circuitFiles("mul", { protocol: "groth16", curve: "bls12381" });
  const input = join(cluster.directory, "input.json");
  writeFileSync(input, JSON.stringify(CIRCUITS.mul.input));
  const added = await piped("circuits", "add", "mul", "--wasm", wasm, "--zkey", zkey, "--try", `@${input}`);
  expect(added).toContain(`${input} was proved and verified`);
  expect(added).toContain("Groth16 on BLS12-381");
  expect(await shown(80, "circuits", "show", "mul")).toMatch(/^mul is .* Groth16 on BLS12-381\.\n/);
  expect(await shown(80, "circuits", "show", "merkle")).toMatch(/^merkle is .* Groth16 on BN254\.\n/);
  expect(await piped("circuits", "show", "mul")).toMatch(/^name +mul\n.*^protocol +Groth16 on BLS12-381$/ms);

  const listed = await shown(80, "circuits");
  expect(listed).toMatch(/^mul +Groth16 +active .*^merkle +Built in /ms);
  expect(overflowing(listed, 80)).toEqual([]);
  expect(await piped("circuits")).toMatch(
    /^CIRCUIT +SOURCE +KEY +TASKS +DESCRIPTION\nmerkle +built-in +\w{16} +- /,
  );
});

test("a paused circuit is listed first, with the command that resumes it", async () => {
  await client.circuits.pause("range");
  const text = await shown(120, "status");
  expect(text).toMatch(/^The circuit range is paused\.$/m);
  expect(text).toContain(`circuits resume range --url ${cluster.url}`);
  await client.circuits.resume("range");
});

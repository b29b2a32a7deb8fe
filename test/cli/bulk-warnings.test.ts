/** Tests that `cancel` and `delete` report the matching tasks that they leave behind, and then fail. */
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { findLeftovers } from "../../cli/tasks/leftovers.ts";
import { type Client, createClient } from "../../src/client/index.ts";
import { type Cluster, ready, startCluster, startClusterForTest } from "../cluster/harness.ts";
import { LONG_LEASES } from "../cluster/provers.ts";
import { registerAndPull } from "../files/support.ts";
import { tokenEntryOf } from "../support/tokens.ts";
import { outcomeOf, troika } from "./in-process.ts";

let cluster: Cluster;
let client: Client;
beforeAll(async () => {
  cluster = await startCluster({ variables: { ...LONG_LEASES, REPLICAS: "1" } });
  await ready(cluster);
  client = createClient({ url: cluster.url });
  for (const name of ["root", "step"]) await client.circuits.put(name, { system: "external" });
});
afterAll(() => cluster.stop());

const cli = (...args: readonly string[]) => troika(...args, "--url", cluster.url);
const failing = (...args: readonly string[]) => outcomeOf(...args, "--url", cluster.url);
const exitNaming = (taskId: string) => ({ exitCode: 1, message: expect.stringContaining(taskId) });

const submit = async (circuit: string, options: object): Promise<string> =>
  (await client.tasks.submit(circuit, { input: { nonce: crypto.randomUUID() }, ...options })).task_id;

test("delete fails if matching tasks are open, unless its filter specifies a status", async () => {
  await client.tasks.cancel(await submit("step", { tags: ["ann"] }));
  const open = await submit("step", { tags: ["ann"] });
  await submit("step", { tags: ["bob"] });
  expect((await cli("delete", "--tag", "ann", "--status", "completed")).errors).toBe("");

  const { output, errors, failure } = await failing("delete", "--tag", "ann");
  expect(failure).toMatchObject(exitNaming(open));
  expect(output).toBe("1 matched, 1 deleted, 0 skipped.\n");
  expect(errors).toContain(`1 matching task can't be deleted while still open (for example, ${open})`);
  expect(errors).toContain("first cancel them with the same filter");
  const { warnings } = JSON.parse((await cli("delete", "--tag", "ann", "--dry-run", "--json")).output);
  expect(warnings).toEqual([expect.stringContaining(open)]);
  const json = await failing("delete", "--tag", "ann", "--json");
  expect(json.failure).toMatchObject(exitNaming(open));
  expect(JSON.parse(json.output)).toMatchObject({ changed: 0, leftovers: 1 });
  expect(await client.tasks.get(open)).toMatchObject({ status: "pending" });

  expect((await cli("cancel", "--tag", "ann")).errors).toBe("");
  expect(await cli("delete", "--tag", "ann")).toEqual({ output, errors: "" });
});

test("cancel fails if matching tasks are parent-failed, and its advice keeps a retry from reopening them", async () => {
  const root = await submit("root", { tags: ["fork-a", "fork-b", "root"] });
  const a = await submit("step", { tags: ["fork-a"], after: { root } });
  const b = await submit("step", { tags: ["fork-b"], after: { root } });
  const { lease_id = "" } = (await registerAndPull(client, "root")) ?? {};
  const crash = { worker_id: "root", error_code: "crash", message: "no luck", retryable: false };
  await client.workers.fail(lease_id, crash);
  expect((await cli("cancel", "--tag", "root")).errors).toBe("");
  expect((await cli("cancel", "--tag", "fork-a", "--status", "pending")).errors).toBe("");

  const { output, errors, failure } = await failing("cancel", "--tag", "fork-a");
  expect(failure).toMatchObject(exitNaming(a));
  expect(output).toBe("0 matched, 0 canceled, 0 skipped.\n");
  expect(errors).toContain("1 matching task already failed with parent-failed");
  expect(errors).toContain(`delete them (for example, ${a})`);
  expect((await cli("cancel", "--tag", "fork-a", "--dry-run")).output).toContain("dry run");

  await cli("delete", a);
  await cli("retry", b);
  const { items } = await client.tasks.list({ tag: "fork-a" });
  expect(items).toMatchObject([{ task_id: root, status: "pending" }]);
  expect(await client.tasks.get(b)).toMatchObject({ status: "blocked" });
});

test("delete fails if it skips a finished task that an open one depends on", async () => {
  await client.circuits.put("needed", { system: "external" });
  const parent = await submit("needed", { tags: ["needed"] });
  await submit("step", { after: { parent } });
  const { lease_id = "" } = (await registerAndPull(client, "needed")) ?? {};
  await client.workers.complete(lease_id, {
    worker_id: "needed",
    proof: await client.files.upload(Buffer.from("r")),
  });
  const { output, errors, failure } = await failing("delete", "--tag", "needed");
  expect(errors).toContain("1 task was skipped, because an unfinished task depends on it");
  expect([output, failure]).toMatchObject(["1 matched, 0 deleted, 1 skipped.\n", exitNaming(parent)]);
});

test("retry says why it skips a task, also in a dry run", async () => {
  const parent = await submit("step", {});
  await submit("step", { tags: ["stranded"], after: { parent } });
  await client.tasks.cancel(parent);
  await client.tasks.delete(parent);
  const reason = "skipped, because an earlier step of its pipeline was deleted";
  expect(await cli("retry", "--tag", "stranded", "--dry-run")).toEqual({
    output: "1 matched, none changed in this dry run.\n",
    errors: expect.stringContaining(`1 task will be ${reason}`),
  });
  expect(await cli("retry", "--tag", "stranded")).toEqual({
    output: "1 matched, 0 requeued, 1 skipped.\n",
    errors: expect.stringContaining(`1 task was ${reason}`),
  });
});

test("a dry run counts the matching tasks of other tokens", async (context) => {
  const TROIKA_TOKENS = JSON.stringify([tokenEntryOf("ann", "submitter"), tokenEntryOf("bob", "submitter")]);
  const { url } = await startClusterForTest(context, { variables: { TROIKA_TOKENS, REPLICAS: "1" } });
  for (const [nth, token] of ["ann", "bob", "bob"].entries())
    await createClient({ url, token }).tasks.submit("merkle", { leaves: [`a${nth}`, "bb"], leaf_index: 0 });
  vi.stubEnv("TROIKA_TOKEN", "ann");
  context.onTestFinished(() => void vi.unstubAllEnvs());
  const { output } = await troika("cancel", "--circuit", "merkle", "--dry-run", "--url", url);
  expect(output).toBe("1 matched, none changed in this dry run, 2 owned by other tokens.\n");
});

test("canceling a whole pipeline succeeds, because canceled tasks aren't leftovers", async () => {
  const parent = await submit("step", { tags: ["whole"] });
  await submit("step", { tags: ["whole"], after: { parent } });
  expect(await cli("cancel", "--tag", "whole")).toEqual({
    output: "2 matched, 2 canceled, 0 skipped.\n",
    errors: "",
  });
});

test("the search for leftovers continues past pages without any", async () => {
  const tag = "paged";
  const parent = await submit("step", {});
  const child = await submit("step", { tags: [tag], after: { parent } });
  await client.tasks.cancel(parent);
  await client.circuits.put("fails", { system: "external" });
  await submit("fails", { tags: [tag] });
  const { lease_id = "" } = (await registerAndPull(client, "fails")) ?? {};
  await client.workers.fail(lease_id, {
    worker_id: "fails",
    error_code: "x",
    message: "x",
    retryable: false,
  });
  const list: Client["tasks"]["list"] = (filter) => client.tasks.list({ ...filter, limit: 1 });
  expect(await findLeftovers({ list }, "cancel", { tag })).toEqual([child]);
});

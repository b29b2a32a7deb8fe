/** Tests that `cancel` and `delete` warn about the matching tasks that they leave behind. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Client, createClient } from "../../src/client/index.ts";
import { type Cluster, ready, startCluster } from "../cluster/harness.ts";
import { LONG_LEASES } from "../cluster/provers.ts";
import { registerAndPull } from "../files/support.ts";
import { troika } from "./in-process.ts";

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

const submit = async (circuit: string, options: object): Promise<string> =>
  (await client.tasks.submit(circuit, { input: { nonce: crypto.randomUUID() }, ...options })).task_id;

test("delete warns about matching open tasks, unless its filter specifies a status", async () => {
  await client.tasks.cancel(await submit("step", { tags: ["ann"] }));
  const open = await submit("step", { tags: ["ann"] });
  await submit("step", { tags: ["bob"] });
  expect((await cli("delete", "--tag", "ann", "--status", "completed")).errors).toBe("");

  const { output, errors } = await cli("delete", "--tag", "ann");
  expect(output).toBe("1 matched, 1 deleted, 0 skipped.\n");
  expect(errors).toContain(`1 matching task can't be deleted while still open (for example, ${open})`);
  expect(errors).toContain('first run "troika cancel" with the same filter');
  const { warnings } = JSON.parse((await cli("delete", "--tag", "ann", "--dry-run", "--json")).output);
  expect(warnings).toEqual([expect.stringContaining(open)]);

  expect((await cli("cancel", "--tag", "ann")).errors).toBe("");
  expect(await cli("delete", "--tag", "ann")).toEqual({ output, errors: "" });
});

test("cancel warns about matching parent-failed tasks, and its advice keeps a retry from reopening them", async () => {
  const root = await submit("root", { tags: ["fork-a", "fork-b", "root"] });
  const a = await submit("step", { tags: ["fork-a"], after: { root } });
  const b = await submit("step", { tags: ["fork-b"], after: { root } });
  const { lease_id = "" } = (await registerAndPull(client, "root")) ?? {};
  const failure = { worker_id: "root", error_code: "crash", message: "no luck", retryable: false };
  await client.workers.fail(lease_id, failure);
  expect((await cli("cancel", "--tag", "root")).errors).toBe("");
  expect((await cli("cancel", "--tag", "fork-a", "--status", "pending")).errors).toBe("");

  const { output, errors } = await cli("cancel", "--tag", "fork-a");
  expect(output).toBe("0 matched, 0 canceled, 0 skipped.\n");
  expect(errors).toContain("1 matching task already failed with parent-failed");
  expect(errors).toContain(`"troika delete ${a}"`);

  await cli("delete", a);
  await cli("retry", b);
  const { items } = await client.tasks.list({ tag: "fork-a" });
  expect(items).toMatchObject([{ task_id: root, status: "pending" }]);
  expect(await client.tasks.get(b)).toMatchObject({ status: "blocked" });
});

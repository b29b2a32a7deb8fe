/** Tests `tasks.erase` and `troika delete --tag`, which succeed only if they can tell that no task is left. */
import { randomUUID } from "node:crypto";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { type Client, createClient } from "../../src/client/index.ts";
import { outcomeOf } from "../cli/in-process.ts";
import { type Cluster, ready, startCluster } from "../cluster/harness.ts";
import { tokenEntryOf } from "../support/tokens.ts";

const TROIKA_TOKENS = JSON.stringify([
  tokenEntryOf("root", "operator"),
  tokenEntryOf("app", "submitter"),
  tokenEntryOf("app", "submitter", ["new"], "app-limited"),
  tokenEntryOf("other", "submitter"),
]);

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster({ variables: { TROIKA_TOKENS, REPLICAS: "1", LEASE_MS: "600000" } });
  await ready(cluster);
  for (const circuit of ["old", "new"]) await as("root").circuits.put(circuit, { system: "external" });
});
afterAll(() => {
  vi.unstubAllEnvs();
  return cluster.stop();
});

const as = (token: string): Client => createClient({ url: cluster.url, token, onWarning() {} });
const submit = async (token: string, circuit: string, tag: string, more: object = {}) =>
  (await as(token).tasks.submit(circuit, { input: { n: randomUUID() }, tags: [tag], ...more })).task_id;
const tagged = async (tag: string) =>
  (await as("root").tasks.list({ tag })).items.map(({ task_id }) => task_id);

/** Runs `troika delete` with the limited token, and returns its error or `deleted`. */
async function deleteWithCli(...flags: string[]): Promise<string> {
  vi.stubEnv("TROIKA_TOKEN", "app-limited");
  return String((await outcomeOf("delete", ...flags, "--url", cluster.url)).failure ?? "deleted");
}

/** A client whose router, like one of 0.18.0, says nothing about other circuits. */
const withSilentRouter = (token: string): Client =>
  createClient({
    url: cluster.url,
    token,
    async fetch(url, init) {
      const response = await fetch(url, init);
      const { in_other_circuits: _, ...body } = (await response.json()) as Record<string, unknown>;
      return Response.json(body, { status: response.status });
    },
  });

test("erase removes the tag's tasks in every status, and no others", async () => {
  const [tag, otherTag] = [randomUUID(), randomUUID()];
  const parent = await submit("app", "old", tag);
  await submit("app", "new", tag, { after: { parent } });
  await submit("app", "new", tag, { delay_ms: 3_600_000 });
  await as("app").tasks.cancel(await submit("app", "new", tag));
  const kept = await submit("app", "new", otherTag);
  await as("app").tasks.erase(tag);
  expect([await tagged(tag), await tagged(otherTag)]).toEqual([[], [kept]]);
  await expect(as("app").tasks.erase(tag)).resolves.toBeUndefined();
});

test("erase names a task of another token that it had to leave, but not the tag", async () => {
  const tag = randomUUID();
  const foreign = await submit("other", "new", tag);
  await submit("app", "new", tag);
  const error = await as("app")
    .tasks.erase(tag)
    .catch((thrown) => thrown);
  expect(error).toMatchObject({ code: "task-conflict", kind: "usage" });
  expect(error.message).toMatch(new RegExp(`${foreign} .*another token.*operator`));
  expect(error.message).not.toContain(tag);
  expect(await tagged(tag)).toEqual([foreign]);
});

test("erase fails while an unfinished task depends on one of the tag's", async () => {
  const tag = randomUUID();
  await as("root").circuits.put("parents", { system: "external" });
  const { workers, circuits, files } = as("root");
  const parent = await submit("app", "parents", tag);
  const worker = { worker_id: "w", boot_id: "b" };
  const { vk_hash } = await circuits.get("parents");
  await workers.register({
    ...worker,
    max_concurrent_tasks: 1,
    capabilities: ["files"],
    circuits: [{ name: "parents", vk_hash }],
  });
  const [{ lease_id = "" } = {}] = await workers.pull("w", { boot_id: "b", max: 1, wait: 10 });
  await workers.complete(lease_id, { worker_id: "w", proof: await files.upload(Uint8Array.of(1)) });
  const child = await submit("app", "new", randomUUID(), { after: { parent } });
  await expect(as("app").tasks.erase(tag)).rejects.toThrow(new RegExp(`${parent} .*depends on it`));
  await as("app").tasks.cancel(child);
  await as("app").tasks.erase(tag);
  expect(await tagged(tag)).toEqual([]);
});

test.for([undefined, null, "", ["a"]])("erase refuses the tag %j, and changes nothing", async (wrong) => {
  const tag = randomUUID();
  const kept = await submit("app", "new", tag);
  await expect(as("app").tasks.erase(wrong as string)).rejects.toMatchObject({ code: "invalid-request" });
  expect((await as("app").tasks.get(kept)).status).toBe("pending");
});

test.for(["pending", "cancelled"])(
  "a limited token can't erase a tag while its name has a %s task in another circuit",
  async (status) => {
    const tag = randomUUID();
    const hidden = await submit("app", "old", tag);
    if (status === "cancelled") await as("app").tasks.cancel(hidden);
    await submit("app", "new", tag);
    const error = await as("app-limited")
      .tasks.erase(tag)
      .catch((thrown) => thrown);
    expect(error).toMatchObject({
      code: "circuit-not-allowed",
      message: expect.stringContaining("--circuits"),
    });
    for (const secret of [tag, hidden]) expect(error.message).not.toContain(secret);
    expect(await tagged(tag)).toEqual([hidden]);

    expect(await deleteWithCli("--tag", tag)).toContain("remain in other circuits");
    expect(await deleteWithCli("--tag", tag, "--circuit", "new")).toBe("deleted");
    const excluded = await outcomeOf("delete", "--tag", tag, "--circuit", "old", "--url", cluster.url);
    expect(excluded.errors).toContain("which excludes old");
    await as("app").tasks.erase(tag);
    expect(await deleteWithCli("--tag", tag)).toBe("deleted");
  },
);

test("delete --tag --status fails only for hidden tasks with that status", async () => {
  const tag = randomUUID();
  await as("app").tasks.cancel(await submit("app", "old", tag));
  expect(await deleteWithCli("--tag", tag, "--status", "completed")).toBe("deleted");
  expect(await deleteWithCli("--tag", tag, "--status", "cancelled")).toContain("remain in other circuits");
});

test("the router's confirmation is the same whether or not another owner has the tag in a hidden circuit", async () => {
  const [used, unused] = [randomUUID(), randomUUID()];
  await submit("other", "old", used);
  for (const tag of [used, unused]) {
    const { request_id: _, ...done } = await as("app-limited").tasks.bulk({
      action: "delete",
      filter: { tag },
    });
    const counts = { matched: 0, changed: 0, skipped: 0, remaining: 0 };
    expect(done).toEqual({
      success: true,
      action: "delete",
      dry_run: false,
      ...counts,
      in_other_circuits: false,
    });
    await as("app-limited").tasks.erase(tag);
  }
});

test("only a limited token needs that confirmation", async () => {
  const tag = randomUUID();
  await submit("app", "new", tag);
  await expect(withSilentRouter("app-limited").tasks.erase(tag)).rejects.toThrow(/didn't confirm.*0\.19\.0/);
  await expect(withSilentRouter("app").tasks.erase(tag)).resolves.toBeUndefined();
});

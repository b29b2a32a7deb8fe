/** Tests that a prover's message, which may quote the input, reaches only the task's owner and operators. */

import { afterAll, beforeAll, expect, test } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { withVisibleErrors } from "../../src/state-machine/queries/prover-messages.ts";
import type { TaskRecord } from "../../src/state-machine/records.ts";
import { type Cluster, eventually, ready, startCluster } from "../cluster/harness.ts";
import { tokenEntryOf } from "../support/tokens.ts";

const SECRET = "hunter2";
const ROLES = { admin: "operator", ann: "submitter", bob: "submitter", eve: "viewer", gpu: "prover" };
const WORKER = { worker_id: "gpu-1", boot_id: "boot" };

let cluster: Cluster;
let failed: string;
let child: string;
let waiting: string;

const as = (token: string) => createClient({ url: cluster.url, token, onWarning: () => {} });

async function failNext(failure: { readonly retryable: boolean; readonly cause?: "machine" }): Promise<void> {
  const { workers } = as("gpu");
  const lease = await eventually("a task is leased", async () =>
    (await workers.pull(WORKER.worker_id, { boot_id: "boot", max: 1, wait: 1 })).at(0),
  );
  const report = { error_code: "gpu:parse", message: `can't parse: ${SECRET}`, ...failure };
  await workers.fail(lease.lease_id, { worker_id: WORKER.worker_id, ...report });
}

beforeAll(async () => {
  const tokens = Object.entries(ROLES).map(([name, role]) => tokenEntryOf(name, role));
  cluster = await startCluster({ variables: { REPLICAS: "1", TROIKA_TOKENS: JSON.stringify(tokens) } });
  await ready(cluster);
  const { vk_hash } = await as("admin").circuits.put("parse", { system: "external" });
  const circuits = [{ name: "parse", vk_hash }];
  await as("gpu").workers.register({ ...WORKER, max_concurrent_tasks: 1, circuits, capabilities: ["files"] });
  const submit = async (n: number, more = {}) =>
    (await as("ann").tasks.submit("parse", { input: { n }, ...more })).task_id;
  failed = await submit(1);
  child = await submit(2, { after: { parent: failed } });
  await failNext({ retryable: false });
  // Two machine faults make the worker count as broken, which puts its last error into the overview.
  waiting = await submit(3);
  await submit(4);
  for (const _ of [1, 2]) await failNext({ retryable: true, cause: "machine" });
}, 120_000);
afterAll(() => cluster.stop());

/** Calls every route that reads, and returns those whose response contains the prover's message. */
async function routesThatQuote(token: string): Promise<readonly string[]> {
  const headers = { authorization: `Bearer ${token}` };
  const spec: { paths: Record<string, object> } = JSON.parse(
    await (await cluster.fetch("/openapi.json", { headers })).text(),
  );
  const values: Record<string, readonly string[]> = {
    task_id: [failed, child, waiting],
    worker_id: [WORKER.worker_id],
    name: ["parse"],
  };
  const quoting = new Set<string>();
  for (const [route, methods] of Object.entries(spec.paths)) {
    if (!("get" in methods)) continue;
    for (const value of values[/\{(\w+)\}/.exec(route)?.[1] ?? ""] ?? ["coordinator-1"]) {
      const response = await cluster.fetch(route.replace(/\{\w+\}/, value), { headers });
      if (response.headers.get("content-type")?.includes("event-stream")) await response.body?.cancel();
      else if ((await response.text()).includes(SECRET)) quoting.add(route);
    }
  }
  const body = JSON.stringify({ task_ids: [failed] });
  const waited = await cluster.fetch("/api/v1/tasks/batch/wait", { method: "POST", headers, body });
  if ((await waited.text()).includes(SECRET)) quoting.add("wait");
  return [...quoting];
}

const VIEWS = [
  "/api/v1/tasks",
  "/api/v1/tasks/{task_id}",
  "/api/v1/tasks/{task_id}/pipeline",
  "/api/v1/workers",
  "/api/v1/workers/{worker_id}",
  "wait",
];

test("the owner and operators read the message", async () => {
  expect(await routesThatQuote("ann")).toEqual(expect.arrayContaining(VIEWS));
  expect(await routesThatQuote("admin")).toEqual(expect.arrayContaining([...VIEWS, "/api/v1/overview"]));
});

test.each(["bob", "eve", "gpu"])("no route shows the message to %s", async (token) => {
  expect(await routesThatQuote(token)).toEqual([]);
});

test("a sealed task doesn't promise that its owner can read the message", () => {
  const task = {
    owner: "ann",
    sealed_to: "age1",
    error: "crash: withheld",
    attempts: [],
  } as unknown as TaskRecord;
  expect(withVisibleErrors(task, { owner: "eve" }).error).toBe("crash: the prover's message is private.");
});

test("other tokens get the code and a fixed sentence, and the cluster's own messages in full", async () => {
  const hidden = {
    error:
      "gpu:parse: the prover's message is private. The task's owner and operators can read it in the task.",
    error_code: "gpu:parse",
  };
  expect(await as("eve").tasks.get(failed)).toMatchObject(hidden);
  expect(await as("eve").tasks.attempts(failed)).toMatchObject({ items: [hidden] });
  expect((await as("eve").tasks.get(child)).error).toBe(`parent-failed: task ${failed} ended as failed`);
});

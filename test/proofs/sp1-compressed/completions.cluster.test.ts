/** SP1's compressed proofs through the HTTP API, on workerd with a file store. */
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { type Client, createClient } from "../../../src/client/index.ts";
import { newIdentity, seal } from "../../../src/client/sealed.ts";
import { type Cluster, ready, startCluster } from "../../cluster/harness.ts";
import { bytesOf, leaseOf, type Token, TROIKA_TOKENS } from "../../files/support.ts";
import { bundleWorker } from "../../support/bundle.ts";

const definition = { system: "sp1-compressed", program_vkey: `0x${"00".repeat(32)}` } as const;
const CAPABILITIES = ["files", "sp1-compressed"];

let cluster: Cluster;
const as = (token: Token): Client => createClient({ url: cluster.url, token, retry_for_ms: 0 });
beforeAll(async () => {
  const entry = new URL("../../support/sp1-worker.ts", import.meta.url);
  cluster = await startCluster({ variables: { TROIKA_TOKENS, REPLICAS: "1" } }, entry);
  await ready(cluster);
});
afterAll(() => cluster.stop());

/** A task of a new circuit, leased to the token `gpu`. */
async function leased(circuit: string, request: object = {}) {
  await as("root").circuits.put(circuit, definition);
  await as("ann").tasks.submit(circuit, { input: {}, ...request });
  const { task_id, lease_id } = (await leaseOf(as("gpu"), circuit, CAPABILITIES)) ?? expect.unreachable();
  return {
    task_id,
    task: () => as("ann").tasks.get(task_id),
    complete: (proof: unknown) => as("gpu").workers.complete(lease_id, { worker_id: circuit, proof }),
  };
}

test("a router without the switch has no verifier, and says how to turn it on", async () => {
  expect(Object.keys((await bundleWorker()).wasm)).not.toContain("sp1.wasm");
  const off = await startCluster({ variables: { REPLICAS: "1" } });
  onTestFinished(off.stop);
  await ready(off);
  await expect(createClient({ url: off.url }).circuits.put("off", definition)).rejects.toMatchObject({
    code: "not-available",
    message: expect.stringContaining('import "troika/worker/sp1"'),
  });
});

test("its tasks go only to workers that announce the system", async () => {
  await as("root").circuits.put("able", definition);
  await as("ann").tasks.submit("able", { input: {} });
  expect(await leaseOf(as("gpu"), "able", ["files"])).toBeUndefined();
  expect(await leaseOf(as("gpu"), "able", CAPABILITIES)).toBeDefined();
});

test("it takes no sealed task, no key of another form, and no proof without a task", async () => {
  const { circuits, tasks } = as("root");
  await expect(circuits.put("a", { ...definition, sealed_only: true })).rejects.toThrow("not zero-knowledge");
  for (const program_vkey of [`0x01${"00".repeat(31)}`, `0x${"00".repeat(28)}7f000001`])
    await expect(circuits.put("a", { ...definition, program_vkey })).rejects.toThrow(
      "not the key of a program",
    );
  await circuits.put("a", definition);
  const { recipient } = await newIdentity();
  const sealed = await seal("a", { input: { secret: 1 } }, { recipient });
  await expect(tasks.submit("a", sealed)).rejects.toThrow("not zero-knowledge");
  await expect(circuits.verify({ circuit: "a", proof: {} })).rejects.toThrow(
    "only when they complete a task",
  );
});

test.each([
  ["no file", async () => ({ proof: "0x00" }), "must be {file_id}"],
  ["an empty file", () => as("gpu").files.upload(new Uint8Array()), "ends too early"],
  ["other bytes", () => as("gpu").files.upload(bytesOf("other", 100)), "begins wrongly"],
  ["a large file", () => as("gpu").files.upload(new Uint8Array(4_000_001)), "at most 4000000"],
])("%s is refused as a proof", async (name, proof, reason) => {
  const { complete, task } = await leased(name.replaceAll(" ", "-"));
  await expect(complete(await proof())).rejects.toMatchObject({ code: "proof-invalid" });
  expect((await task()).error).toContain(reason);
});

test("a file of another token is not read, and spends no attempt", async () => {
  const { complete, task } = await leased("foreign");
  await expect(complete(await as("bob").files.upload(bytesOf("bob", 9)))).rejects.toMatchObject({
    code: "file-not-found",
  });
  expect(await task()).toMatchObject({ status: "assigned", attempts_spent: 0 });
});

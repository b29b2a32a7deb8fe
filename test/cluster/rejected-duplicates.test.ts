/**
 * Tests that a resend is never `cached` with a proof that the circuit rejects, even if a host with an older
 * release or key has accepted that proof since the task was submitted.
 */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { type Client, createClient } from "../../src/client/index.ts";
import { commandOf } from "../../src/state-machine/apply-command.ts";
import { risc0Fixture } from "../proofs/registered/fixtures.ts";
import { trapdoor } from "../proofs/trapdoor.ts";
import { tokenEntryOf } from "../support/tokens.ts";
import { type Cluster, followersOf, ready, startCluster, startClusterForTest } from "./harness.ts";

const ENTRY = new URL("../support/replaced-keys-worker.ts", import.meta.url);
const TOKEN = "owner";
const [NEW_KEY, OLD_KEY] = [trapdoor(4), trapdoor(4, 2)];

let cluster: Cluster;
let client: Client;
let inputs = 0;

const GUEST = {
  input: (nonce: number) => ({ nonce }),
  accepted: () => {
    const { seal, journal } = risc0Fixture("3.2");
    return { proof: { seal, journal } };
  },
  rejected: () => ({ seal: risc0Fixture("3.1").seal }),
};
const CIRCUITS = {
  guest: GUEST,
  pinned: GUEST,
  range: {
    input: (salt: number) => ({ value: "42", salt: String(10n ** 60n + BigInt(salt)), lo: "18", hi: "100" }),
    accepted: (signals: string[]) => ({ proof: NEW_KEY.prove(signals), public_inputs: signals }),
    rejected: (signals: string[]) => OLD_KEY.prove(signals),
  },
};
type Name = keyof typeof CIRCUITS;

const newInput = (circuit: Name) => CIRCUITS[circuit].input(++inputs);

/** Completes the circuit's only open task. A rejected proof goes straight to the leader, as an old router's does. */
async function complete(circuit: Name, verdict: "accepted" | "rejected"): Promise<void> {
  const workerId = crypto.randomUUID();
  const circuits = [{ name: circuit, vk_hash: (await client.circuits.get(circuit)).vk_hash }];
  const worker = { worker_id: workerId, boot_id: "boot", max_concurrent_tasks: 1, capabilities: ["files"] };
  await client.workers.register({ ...worker, circuits });
  const [lease] = await client.workers.pull(workerId, { boot_id: "boot", wait: 10 });
  const { lease_id, task_id } = lease ?? expect.unreachable("there is no open task");
  const signals = lease?.public_inputs?.map(String) ?? [];
  if (verdict === "accepted")
    await client.workers.complete(lease_id, { worker_id: workerId, ...CIRCUITS[circuit].accepted(signals) });
  else {
    const proof = CIRCUITS[circuit].rejected(signals);
    const body = {
      type: "complete-lease",
      lease_id,
      worker_id: workerId,
      proof,
      proof_digest: "digest",
    } as const;
    const command = commandOf(body, crypto.randomUUID());
    await cluster.call("coordinator-1", "/propose", { command, expires_in_ms: 5_000 });
  }
  expect((await client.tasks.get(task_id)).status).toBe("completed");
}

beforeAll(async () => {
  const TROIKA_TOKENS = JSON.stringify([tokenEntryOf(TOKEN, "operator")]);
  cluster = await startCluster({ variables: { REPLICAS: "1", TROIKA_TOKENS } }, ENTRY);
  await ready(cluster);
  client = createClient({ url: cluster.url, token: TOKEN, onWarning: () => {} });
  const definition = { system: "risc0", image_id: risc0Fixture("3.2").image_id } as const;
  await client.circuits.put("guest", definition);
  await client.circuits.put("pinned", { ...definition, versions: ["3.1"] });
});
afterAll(() => cluster.stop());

describe.for(["guest", "pinned", "range"] as const)("%s", (circuit) => {
  test("a resend is proved again until the task has a proof that the circuit accepts", async () => {
    const input = newInput(circuit);
    const ids = new Set<string>();
    for (const verdict of ["rejected", "rejected", "accepted"] as const) {
      const { task_id, status } = await client.tasks.submit(circuit, { input });
      expect(status).toBe("pending");
      ids.add(task_id);
      expect(await client.tasks.submit(circuit, { input })).toMatchObject({ task_id, status: "cached" });
      await complete(circuit, verdict);
    }
    expect(ids.size).toBe(3);
    const last = [...ids].at(-1);
    expect(await client.tasks.submit(circuit, { input })).toMatchObject({ task_id: last, status: "cached" });
  });

  test("a batch resubmits only the rejected task, and its replay gets the same response", async () => {
    const [good, bad] = [newInput(circuit), newInput(circuit)];
    const proved = await client.tasks.submit(circuit, { input: good });
    await complete(circuit, "accepted");
    await client.tasks.submit(circuit, { input: bad });
    await complete(circuit, "rejected");
    const items = [good, bad, bad].map((input) => ({ circuit, input }));
    const headers = { authorization: `Bearer ${TOKEN}`, "idempotency-key": crypto.randomUUID() };
    const send = async () => (await cluster.post("/api/v1/tasks/batch", { items }, headers)).body.items;
    const first = (await send()) as { task_id: string }[];
    expect(first).toMatchObject([
      { status: "cached", task_id: proved.task_id },
      { status: "pending" },
      { status: "cached", task_id: first[1]?.task_id },
    ]);
    expect(await send()).toEqual(first);
    await complete(circuit, "accepted");
  });
});

test("the new task keeps the file that the resend uploaded", async () => {
  const input = newInput("guest");
  const submit = async () => {
    const file = await client.files.upload(new TextEncoder().encode("a private input"));
    return { file, ...(await client.tasks.submit("guest", { input, files: { data: file } })) };
  };
  await submit();
  await complete("guest", "rejected");
  const { file, status } = await submit();
  expect(status).toBe("pending");
  const headers = { authorization: `Bearer ${TOKEN}` };
  const download = await cluster.fetch(`/api/v1/files/${file.file_id}`, { headers });
  expect(await download.text()).toBe("a private input");
  await complete("guest", "accepted");
});

test("a batch finds the rejected proofs among many accepted ones", async () => {
  const items = Array.from({ length: 35 }, () => ({ circuit: "range", input: newInput("range") }));
  const isRejected = (index: number) => index === 3 || index === 33;
  for (const [index, { input }] of items.entries()) {
    await client.tasks.submit("range", { input });
    await complete("range", isRejected(index) ? "rejected" : "accepted");
  }
  const { body } = await cluster.post("/api/v1/tasks/batch", { items }, { authorization: `Bearer ${TOKEN}` });
  expect(body.items).toMatchObject(
    items.map((_, index) => ({ status: isRejected(index) ? "pending" : "cached" })),
  );
  await complete("range", "accepted");
  await complete("range", "accepted");
});

test("a partitioned follower's URL still forwards submissions to the leader", async (context) => {
  const three = await startClusterForTest(context, {}, ENTRY);
  const [follower = ""] = await followersOf(three);
  await three.fault(follower, "isolate");
  const url = `/replicas/${follower}/api/v1/tasks`;
  const input = newInput("range");
  expect((await three.post(`${url}/range`, { input })).status).toBe(202);
  const batch = await three.post(
    `${url}/batch`,
    { items: [{ circuit: "range", input }] },
    { "idempotency-key": "k" },
  );
  expect(batch.body.items).toMatchObject([{ status: "cached" }]);
  // The follower has never heard of these circuits.
  const definition = { system: "risc0", image_id: risc0Fixture("3.2").image_id } as const;
  for (const name of ["one", "two"])
    await createClient({ url: three.url, onWarning: () => {} }).circuits.put(name, definition);
  expect((await three.post(`${url}/one`, { input: {} })).status).toBe(202);
  const items = ["two", "misspelled"].map((circuit) => ({ circuit, input: {} }));
  expect((await three.post(`${url}/batch`, { items })).body.items).toMatchObject([
    { status: "pending" },
    { problem: { code: "circuit-unknown" } },
  ]);
});

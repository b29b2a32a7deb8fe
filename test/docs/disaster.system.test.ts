/**
 * Follows docs/disaster.md verbatim while two pools keep running. One is proving throughout the restore, and
 * the other has a result waiting in its spool. The new cluster is deployed over the old one, so it has the
 * same address, Durable Objects and bucket.
 */
import { createHash } from "node:crypto";
import { once } from "node:events";
import { globSync } from "node:fs";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { type AddressInfo, connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { createClient, type StoredFile } from "../../src/client/index.ts";
import { type Produce, runPool } from "../../worker-sim/pool/library.ts";
import { allHealthy, type Cluster, eventually, ready, startCluster } from "../cluster/harness.ts";
import { loseStorage } from "../cluster/storage.ts";
import { hashOfStored, seededBytes, sha256Of } from "../files/support.ts";
import { checkoutCommands, openShell, parseGuide, runTranscriptCommand } from "./guide.ts";

const TOKEN = "of-the-operator-in-a-disaster";
const TROIKA_TOKENS = JSON.stringify([
  { name: "ops", role: "operator", sha256: createHash("sha256").update(TOKEN).digest("hex") },
]);
const LEASE_MS = 4_000;
const EVENT = { Critical: { Before: { n: 1 } } };

/**
 * Starts a TCP proxy to the current cluster, and returns a URL that stays valid when the cluster's port
 * changes.
 */
async function addressOf(current: () => Cluster): Promise<string> {
  const server = createServer((client) => {
    const cluster = connect(Number(new URL(current().url).port), "127.0.0.1");
    client.pipe(cluster).pipe(client);
    for (const socket of [client, cluster])
      socket.on("error", () => {}).on("close", () => [client, cluster].map((one) => one.destroy()));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test("no proof is computed twice and no file is lost when two replicas lose their storage", {
  timeout: 240_000,
}, async () => {
  const scratch = await mkdtemp(join(tmpdir(), "troika-disaster-"));
  const deploy = async (CLUSTER_ID: string): Promise<Cluster> =>
    startCluster({
      directory: join(scratch, "storage"),
      variables: { CLUSTER_ID, TROIKA_TOKENS, LEASE_MS: String(LEASE_MS), INPUT_RETENTION: "until-deleted" },
    });
  let cluster = await deploy("troika");
  await ready(cluster);
  await allHealthy(cluster);
  const url = await addressOf(() => cluster);
  const client = createClient({ url, token: TOKEN });
  const shell = openShell(scratch, { TROIKA_URL: url, NEW_URL: url, TROIKA_TOKEN: TOKEN });

  const proved: string[] = [];
  const gates = { spooled: Promise.withResolvers<void>(), running: Promise.withResolvers<void>() };
  const reverse: Produce = async ({ input, files, output = "" }) => {
    proved.push(String(input.name));
    await gates[input.name as keyof typeof gates]?.promise;
    await writeFile(output, (await readFile(files?.data ?? "")).reverse());
  };
  await client.circuits.put("reverse", { system: "external" });
  const over = new AbortController();
  const logs: string[] = [];
  const pools = ["one", "two"].map((workerId) =>
    runPool({
      ...{
        url,
        token: TOKEN,
        worker_id: workerId,
        circuits: { reverse },
        prefetch: 0,
        drain_ms: 0,
        signal: over.signal,
      },
      artifacts_dir: join(scratch, workerId),
      log: (...line) => void logs.push(`${workerId} ${JSON.stringify(line)}`),
    }),
  );
  onTestFinished(async ({ task }) => {
    if (task.result?.state === "fail")
      console.info(logs.filter((line) => !line.includes("unreachable")).join("\n"));
    over.abort();
    for (const { resolve } of Object.values(gates)) resolve();
    await Promise.allSettled([...pools, shell.end()]);
    await cluster.stop();
    await rm(scratch, { recursive: true, force: true });
  });

  const tasks = new Map<string, { readonly task_id: string; readonly data: StoredFile }>();
  async function submit(name: string): Promise<string> {
    const data = await client.files.upload(seededBytes(name, 100_000));
    const { task_id } = await client.tasks.submit("reverse", { input: { name }, files: { data } });
    tasks.set(name, { task_id, data });
    return task_id;
  }

  async function beforeTheDisaster(): Promise<void> {
    await client.tasks.wait(await submit("done"));
    for (const name of Object.keys(gates)) await submit(name);
    await eventually("both pools prove", async () => proved.length === 3);
    await submit("waiting");
    // Write a few more log entries. The surviving replica learns that the tasks above are committed only when
    // it receives a later entry.
    for (const name of ["a", "b"]) await client.operations.put(name, { type: "noted", payload: "" });
    await eventually("the survivor has them", () =>
      createClient({ url: `${url}/replicas/coordinator-1`, token: TOKEN }).operations.get("b"),
    );
  }

  async function hasEvent(replica = ""): Promise<boolean> {
    const response = await fetch(`${url}${replica}/events`, {
      headers: { authorization: `Bearer ${TOKEN}` },
    });
    return (await response.text()).includes(JSON.stringify([EVENT]));
  }

  async function act([what, ...names]: readonly string[]): Promise<void> {
    if (what === "another") {
      await cluster.stop();
      cluster = await deploy("restored");
      const hasMet = (text: string, count: number) =>
        logs.filter((line) => line.includes(text)).length >= count;
      await eventually(
        "both pools have met the empty cluster",
        async () => hasMet('"registered"', 4) && hasMet("proof kept", 1),
        60_000,
      );
      return;
    }
    expect(what).toBe("lose");
    if (names.length === 1) await client.events.append(EVENT);
    else {
      await eventually("the replaced replica has the event", () => hasEvent("/replicas/coordinator-3"));
      await beforeTheDisaster();
    }
    await cluster.restart(() => loseStorage(cluster, names));
    if (names.length < 2) return;
    gates.spooled.resolve();
    await eventually(
      "the result is in the spool",
      async () => globSync("*/spool/*.output", { cwd: scratch }).length > 0,
    );
  }

  await shell.run(checkoutCommands());
  for (const step of parseGuide(await readFile(new URL("../../docs/disaster.md", import.meta.url), "utf8"))) {
    if (step.type === "harness") await act(step.words);
    else expect(await runTranscriptCommand(shell, step), `line ${step.line}`).toBeUndefined();
  }

  expect(await hasEvent()).toBe(true);

  // If the running task's lease hadn't survived the restore, the idle pool would pick up that task now.
  for (const name of ["spooled", "waiting"]) await client.tasks.wait(tasks.get(name)?.task_id ?? "");
  await new Promise((resolve) => setTimeout(resolve, 2.5 * LEASE_MS));
  gates.running.resolve();
  for (const [name, { task_id, data }] of tasks) {
    const { status, proof } = await client.tasks.wait(task_id);
    expect(status, name).toBe("completed");
    expect(await hashOfStored(client, data.file_id), name).toBe(sha256Of(seededBytes(name, 100_000)));
    expect(await hashOfStored(client, (proof as StoredFile).file_id), name).toBe(
      sha256Of(seededBytes(name, 100_000).reverse()),
    );
  }
  expect(proved.toSorted()).toEqual(["done", "running", "spooled", "waiting"]);
  expect(cluster.logs.filter((line) => line.includes("erasing the retired cluster troika"))).toHaveLength(1);
});

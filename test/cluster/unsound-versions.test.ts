/**
 * Tests `UNSOUND_VERSIONS` on a circuit that is registered before the setting changes. The RISC Zero proofs
 * use throwaway keys; the `unsound-versions` trial uses the published ones.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { type Client, createClient } from "../../src/client/index.ts";
import { unsafeReplaceWrapKeys } from "../../src/proofs/systems/zkvm/wrap.ts";
import { runPool } from "../../worker-sim/pool/library.ts";
import { troika } from "../cli/in-process.ts";
import { risc0Fixture, ZKVM_WORKER } from "../proofs/registered/fixtures.ts";
import { trapdoor } from "../proofs/trapdoor.ts";
import { type Cluster, ready, startCluster } from "./harness.ts";

const WARNING = expect.stringMatching(/GHSA-g6qg-9j8p-7j87.*UNSOUND_VERSIONS=reject on the cluster\.$/);
const { image_id: imageId } = risc0Fixture("3.1");
/** The hash that 0.12.0 computes for this image without `versions`. */
const VK_HASH = "108a11818dcc3feb75549ffdd8e339777f5e9ea8206ca4acaa4309a30c64cd66";
const PATIENT = { timeout: 30_000 };

const directory = mkdtempSync(join(tmpdir(), "troika-unsound-"));
let cluster: Cluster;
let client: Client;
/** A completion that was accepted before the setting changed. */
let earlier: Awaited<ReturnType<typeof prove>>;

async function start(variables: Readonly<Record<string, string>>): Promise<void> {
  const options = { directory: join(directory, "storage"), variables: { REPLICAS: "1", ...variables } };
  cluster = await startCluster(options, ZKVM_WORKER);
  await ready(cluster);
  client = createClient({ url: cluster.url, onWarning: () => {} });
}

function proofOf(version: string): Record<string, string> {
  const { seal, journal } = risc0Fixture(version);
  return { seal, journal };
}

const submit = (circuit: string) =>
  client.tasks.submit(circuit, { input: { nonce: crypto.randomUUID() }, max_attempts: 1 });
const verify = (circuit: string, version: string) =>
  client.circuits.verify({ circuit, proof: proofOf(version) });

/** Has a new worker lease the circuit's next task, and deliver a proof of this version. */
async function prove(circuit: string, version: string) {
  const worker = { worker_id: crypto.randomUUID(), boot_id: "boot", max_concurrent_tasks: 1 };
  const { vk_hash } = await client.circuits.get(circuit);
  await client.workers.register({ ...worker, circuits: [{ name: circuit, vk_hash }] });
  const [lease] = await client.workers.pull(worker.worker_id, { boot_id: "boot", wait: 10 });
  const body = { worker_id: worker.worker_id, proof: proofOf(version) };
  const deliver = () => cluster.post(`/api/v1/leases/${lease?.lease_id}/complete`, body);
  return { ...(await deliver()), deliver };
}

/** Runs `troika pool --try` with a prover that prints a 3.0 proof. */
function tryOldProver(): ReturnType<typeof troika> {
  const file = join(directory, "provers.json");
  writeFileSync(
    file,
    JSON.stringify({ circuits: { any: { run: ["echo", JSON.stringify(proofOf("3.0"))] } } }),
  );
  vi.stubEnv("TROIKA_URL", cluster.url).stubEnv("TMPDIR", directory);
  unsafeReplaceWrapKeys((signals) => trapdoor(signals).key);
  onTestFinished(() => {
    vi.unstubAllEnvs();
    unsafeReplaceWrapKeys(undefined);
  });
  return troika("pool", "--provers-file", file, "--try", "any", "{}");
}

beforeAll(async () => {
  await start({});
  const definition = { system: "risc0", image_id: imageId } as const;
  await client.circuits.put("any", definition);
  await client.circuits.put("old", { ...definition, versions: ["3.0"] });
  await client.circuits.put("new", { ...definition, versions: ["3.1"] });
  await submit("any");
  earlier = await prove("any", "3.0");
  await cluster.stop();
});
afterAll(() => rmSync(directory, { recursive: true }));

/** Declares the tests whose results don't depend on the setting. */
function testsForBothValues(): void {
  test("the circuit keeps its hash, and can be registered again", async () => {
    const again = await client.circuits.put("any", { system: "risc0", image_id: imageId });
    expect(again.vk_hash).toBe(VK_HASH);
  });

  test.for([
    ["old", "3.0"],
    ["new", "3.1"],
  ] as const)(
    "the circuit %s accepts the version that it lists, without a warning",
    async ([name, version]) => {
      expect(await submit(name)).not.toHaveProperty("warnings");
      expect(await verify(name, version)).toMatchObject({ valid: true });
      const { status, body } = await prove(name, version);
      expect([status, body.warnings]).toEqual([200, undefined]);
    },
  );

  test("a prover with a version that the circuit doesn't list can't fail a task", async () => {
    const { task_id } = await submit("new");
    expect((await prove("new", "3.0")).body.code).toBe("proof-invalid");
    expect(await client.tasks.get(task_id)).toMatchObject({ status: "pending", attempts_spent: 0 });
    expect((await prove("new", "3.1")).body).toMatchObject({ task_id, status: "completed" });
  });

  test("a worker can resend a proof that was already accepted", async () => {
    expect((await earlier.deliver()).body).toMatchObject({ status: "completed", duplicate: true });
  });
}

describe("by default", () => {
  beforeAll(() => start({}));
  afterAll(() => cluster.stop());
  testsForBothValues();

  test.for([
    ["2.2", [WARNING]],
    ["3.0", [WARNING]],
    ["3.1", undefined],
  ] as const)("a %s proof is accepted, with a warning if it could be forged", async ([version, warnings]) => {
    expect((await submit("any")).warnings).toEqual([WARNING]);
    const verdict = await verify("any", version);
    expect([verdict.valid, verdict.warnings]).toEqual([true, warnings]);
    const { status, body } = await prove("any", version);
    expect([status, body.warnings]).toEqual([200, warnings]);
  });

  test("the circuit's description has the same warning", async () => {
    expect(await client.circuits.get("any")).toMatchObject({ warnings: expect.arrayContaining([WARNING]) });
  });

  test("a batch gets the warning once, even if it has too many others", async () => {
    const items = Array.from({ length: 30 }, (_, n) => ({ circuit: "any", input: { n }, [`field${n}`]: 1 }));
    const { body } = await cluster.post<{ warnings: string[] }>("/api/v1/tasks/batch", { items });
    expect(body.warnings.filter((text) => text.includes("GHSA"))).toEqual([WARNING]);
    for (const { task_id } of (await client.tasks.list({ status: "pending" })).items)
      await client.tasks.cancel(task_id);
  });

  test("the client reports the warning of a verdict", async () => {
    const onWarning = vi.fn();
    await createClient({ url: cluster.url, onWarning }).circuits.verify({
      circuit: "any",
      proof: proofOf("3.0"),
    });
    expect(onWarning.mock.calls).toEqual([[WARNING]]);
  });

  test("pool --try prints the warning", async () => {
    const { output, errors } = await tryOldProver();
    expect(output).toContain("The proof is valid.");
    expect(errors).toContain("UNSOUND_VERSIONS=reject");
  });

  test("a pool logs the warning once", async () => {
    const tasks = [await submit("any"), await submit("any")];
    const log = vi.fn();
    const stop = new AbortController();
    const pool = runPool({
      url: cluster.url,
      circuits: { any: async () => ({ proof: proofOf("3.0") }) },
      artifacts_dir: join(directory, "artifacts"),
      spool_dir: join(directory, "spool"),
      signal: stop.signal,
      log,
    });
    onTestFinished(async () => {
      stop.abort();
      await pool;
    });
    await expect
      .poll(() => log.mock.calls.filter(([message]) => message === "completed"), PATIENT)
      .toHaveLength(tasks.length);
    expect(log.mock.calls.filter(([message]) => message.includes("GHSA"))).toEqual([[WARNING, {}, "warn"]]);
  });
});

describe("with UNSOUND_VERSIONS=reject", () => {
  beforeAll(() => start({ UNSOUND_VERSIONS: "reject" }));
  afterAll(() => cluster.stop());
  testsForBothValues();

  test.for(["2.2", "3.0"])("a %s proof is rejected, and a 3.1 prover completes the task", async (version) => {
    const reason = `the proof comes from RISC Zero ${version} (it has a soundness defect, GHSA-g6qg-9j8p-7j87, fixed in 3.1.0), but the circuit accepts 3.1`;
    expect(await verify("any", version)).toEqual({ valid: false, reason, request_id: expect.any(String) });
    const { task_id, warnings } = await submit("any");
    expect(warnings).toBeUndefined();
    expect((await prove("any", version)).body.detail).toContain(reason);
    expect(await client.tasks.get(task_id)).toMatchObject({ status: "pending", attempts_spent: 0 });
    const { body } = await prove("any", "3.1");
    expect([body.task_id, body.status, body.warnings]).toEqual([task_id, "completed", undefined]);
  });

  test("a task that was completed earlier stays completed, but its proof no longer verifies", async () => {
    const { status, proof, public_values } = await client.tasks.get(String(earlier.body.task_id));
    expect(status).toBe("completed");
    const check = { circuit: "any", proof: { ...proof, journal: public_values } };
    expect((await client.circuits.verify(check)).reason).toContain("GHSA-g6qg-9j8p-7j87");
  });

  test("pool --try reports that the cluster would reject the proof", async () => {
    await expect(tryOldProver()).rejects.toThrow(/would reject the proof: .*GHSA-g6qg-9j8p-7j87/);
  });

  test("only a circuit that lists an unsound version is described as accepting it", async () => {
    const isWarned = async (name: string) => JSON.stringify(await client.circuits.get(name)).includes("GHSA");
    expect(await Promise.all(["any", "old", "new"].map(isWarned))).toEqual([false, true, false]);
  });
});

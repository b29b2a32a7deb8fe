/**
 * Checks that tasks aren't penalized when machines restart, fill their disks or go offline. These tests use
 * real pool processes and a real cluster.
 */
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, type TestContext, test, vi } from "vitest";
import { troika } from "../cli/in-process.ts";
import { LONG_LEASES } from "../cluster/provers.ts";
import { sp1Fixture, ZKVM_WORKER } from "../proofs/registered/fixtures.ts";
import { eventually } from "../support/eventually.ts";
import { type Fleet, PROVE, PROVE_SLOWLY, startFleet } from "./fleet.ts";
import { ownCluster } from "./own-cluster.ts";

const UNHARMED = { status: "completed", attempts_spent: 0 };
const TOO_SMALL = "echo CUDA error: out of memory >&2; exit 101";
const UNLESS_FULL = `if [ -e "$HOME/full" ]; then echo No space left on device >&2; exit 1; fi; ${PROVE}`;

async function open(context: TestContext, leases: Readonly<Record<string, string>> = { LEASE_MS: "2000" }) {
  const cluster = await ownCluster(context, { ...leases, MACHINE_FAULT_WAIT_MS: "86400000" }, ZKVM_WORKER);
  return { ...(await startFleet({ url: cluster.url }, context)), cluster };
}

const submitMany = (fleet: Fleet, length: number) =>
  Promise.all(Array.from({ length }, () => fleet.submit({ max_attempts: 1 })));

/**
 * Waits until every task has a failed attempt. The timeout allows for pool startup and a failing worker's
 * backoff.
 */
const haveFailed = (fleet: Fleet, tasks: readonly string[]) =>
  eventually(
    "each task has failed",
    async () => (await Promise.all(tasks.map(fleet.outcomes))).every((all) => all.includes("failed")),
    90_000,
  );

describe.concurrent("machine faults", () => {
  test("tasks that are too big for a small machine wait for the large one to come online", async (context) => {
    const fleet = await open(context);
    const tasks = await submitMany(fleet, 9);
    (await fleet.machine(TOO_SMALL)).start();
    await haveFailed(fleet, tasks);
    (await fleet.machine(PROVE)).start();
    for (const taskId of tasks) expect(await fleet.ended(taskId)).toMatchObject(UNHARMED);
  });

  test("a task that runs out of memory on small machines waits for the large one", async (context) => {
    const fleet = await open(context);
    await fleet.submit();
    const large = (await fleet.machine(PROVE_SLOWLY)).start();
    await large.proves();
    const taskId = await fleet.submit({ max_attempts: 2 });
    for (const script of ["kill -KILL $$", "echo CUDA error: out of memory >&2; exit 101"]) {
      await (await fleet.machine(script)).start().logs(" failed task_id");
    }
    large.finish();
    expect(await fleet.ended(taskId)).toMatchObject(UNHARMED);
    // Ignore "released" attempts. They occur when the large machine prefetches the task, and then gives it up
    // to an idle machine that hasn't tried it yet.
    const tried = (await fleet.outcomes(taskId)).filter((outcome) => outcome !== "released");
    expect(tried).toEqual(["failed", "failed", "completed"]);
  });

  test("tasks survive a full disk on the only prover, and troika watch reports the cause immediately", async (context) => {
    const fleet = await open(context);
    const machine = await fleet.machine(UNLESS_FULL);
    writeFileSync(join(machine.home, "full"), "");
    const tasks = await submitMany(fleet, 6);
    machine.start();
    await haveFailed(fleet, tasks);
    const [first = ""] = tasks;
    const cause = /a problem with that machine, so it doesn't count.*No space left/;
    const watching = troika("watch", first, "--url", fleet.cluster.url);
    // `troika` replaces console.log with a mock while the command runs.
    await eventually("watch reports the cause while the disk is still full", () =>
      cause.test(vi.mocked(console.log).mock.calls.join("\n")),
    );
    rmSync(join(machine.home, "full"));
    expect((await watching).output).toMatch(cause);
    for (const taskId of tasks) expect(await fleet.ended(taskId)).toMatchObject(UNHARMED);
  });

  test("a worker that recovers from a full disk retries its failed tasks while the other worker is busy", async (context) => {
    const fleet = await open(context);
    await fleet.submit();
    await (await fleet.machine(PROVE_SLOWLY, { env: { PREFETCH: "0" } })).start().proves();
    const machine = await fleet.machine(UNLESS_FULL);
    writeFileSync(join(machine.home, "full"), "");
    const tasks = await submitMany(fleet, 3);
    machine.start();
    await haveFailed(fleet, tasks);
    rmSync(join(machine.home, "full"));
    for (const taskId of [await fleet.submit(), ...tasks])
      expect(await fleet.ended(taskId)).toMatchObject(UNHARMED);
  });

  test("a late result from an offline pool completes a task that has failed elsewhere", async (context) => {
    const fleet = await open(context);
    const taskId = await fleet.submit({ max_attempts: 1 });
    const away = (await fleet.machine(PROVE_SLOWLY)).start();
    await away.proves();
    away.link.cut();
    away.finish();
    (await fleet.machine("exit 1")).start();
    expect(await fleet.ended(taskId)).toMatchObject({ status: "failed" });
    away.link.mend();
    await eventually("the spool is empty", () => away.spooled.length === 0);
    expect(await fleet.client.tasks.get(taskId)).toMatchObject({ status: "completed" });
  });

  test("a hung proof shows up in a gauge, and times out when a limit is added to its circuit", async (context) => {
    const fleet = await open(context);
    const taskId = await fleet.submit({ max_attempts: 1 });
    await (await fleet.machine(PROVE_SLOWLY)).start().proves();
    const gauge = new RegExp(`^troika_circuit_oldest_running_seconds{circuit="${fleet.circuit}"} [1-9]`, "m");
    await eventually("the attempt is a second old", async () =>
      gauge.test(await (await fetch(`${fleet.cluster.url}/metrics`)).text()),
    );
    const { program_vkey } = sp1Fixture("6.1");
    await fleet.client.circuits.put(fleet.circuit, {
      system: "sp1",
      program_vkey,
      versions: ["6.1"],
      max_runtime_ms: 500,
    });
    expect((await fleet.ended(taskId)).error).toMatch(/^timed-out/);
  });
});

test("queued tasks survive while the only prover keeps exiting with status 1, and the CLI shows its error", async (context) => {
  const fleet = await open(context);
  const machine = await fleet.machine(
    `if [ -e "$HOME/broken" ]; then echo driver mismatch >&2; exit 1; fi; ${PROVE}`,
  );
  writeFileSync(join(machine.home, "broken"), "");
  const tasks = await Promise.all(Array.from({ length: 6 }, () => fleet.submit()));
  machine.start();
  await haveFailed(fleet, tasks);
  expect((await troika("workers", "--url", fleet.cluster.url)).output).toMatch(
    /wait until it is fixed.*driver mismatch/,
  );
  const [first = ""] = tasks;
  const watching = troika("watch", first, "--url", fleet.cluster.url);
  await eventually(
    "the task has failed four times",
    async () => (await fleet.outcomes(first)).filter((one) => one === "failed").length >= 4,
  );
  rmSync(join(machine.home, "broken"));
  expect((await watching).output).toMatch(/Check the prover.*driver mismatch/);
  for (const taskId of tasks) expect(await fleet.ended(taskId)).toMatchObject({ status: "completed" });
});

test("submit --each reports that its tasks are waiting for a broken prover to be fixed", async (context) => {
  const fleet = await open(context);
  const machine = await fleet.machine(
    `if [ -e "$HOME/broken" ]; then echo driver mismatch >&2; exit 1; fi; ${PROVE}`,
  );
  const [broken, inputs, out] = [
    join(machine.home, "broken"),
    join(machine.home, "in.jsonl"),
    join(machine.home, "out"),
  ];
  writeFileSync(broken, "");
  writeFileSync(inputs, [1, 2, 3, 4].map((block) => JSON.stringify({ block })).join("\n"));
  machine.start();
  const running = troika("submit", fleet.circuit, "--each", inputs, "--out", out, "--url", fleet.cluster.url);
  await eventually("the worker has failed for some seconds", async () => {
    const { items } = await fleet.client.workers.list({ circuit: fleet.circuit });
    return items.some(({ failing }) => (failing?.failures ?? 0) >= 16);
  });
  rmSync(broken);
  const { output, errors } = await running;
  expect(output + errors).toMatch(/Check the prover and its machine.*driver mismatch/);
  expect(output).toContain("4 of 4 results");
});

test("a small worker doesn't retry any of the 1,500 tasks that are waiting for a busy large worker", async (context) => {
  // Use long leases, because this test's workers must stay active without sending regular heartbeats.
  const { client, circuit, submit } = await open(context, LONG_LEASES);
  const circuits = [{ name: circuit, vk_hash: (await client.circuits.get(circuit)).vk_hash }];
  await submit();
  await client.workers.register({ worker_id: "large", boot_id: "b", max_concurrent_tasks: 1, circuits });
  const leases = (await client.workers.pull("large", { boot_id: "b" })).map(({ lease_id }) => ({ lease_id }));
  await client.workers.heartbeat("large", { boot_id: "b", leases });
  const small = { worker_id: "small", max_concurrent_tasks: 100, circuits };
  const failure = { worker_id: "small", error_code: "out-of-memory", cause: "machine" } as const;
  const seen = new Set<string>();
  for (let round = 0; round < 15; round++) {
    const items = Array.from({ length: 100 }, (_, nth) => ({ circuit, input: { round, nth } }));
    await client.tasks.batch(items);
    // Simulate a restart, which unpauses the failing worker.
    await client.workers.register({ ...small, boot_id: `boot-${round}` });
    const pulled = await client.workers.pull("small", { boot_id: `boot-${round}`, max: 100 });
    for (const { task_id } of pulled) seen.add(task_id);
    await Promise.all(pulled.map(({ lease_id }) => client.workers.fail(lease_id, failure)));
  }
  await client.workers.register({ ...small, boot_id: "last" });
  expect(await client.workers.pull("small", { boot_id: "last", wait: 1.5 })).toEqual([]);
  expect(seen.size).toBe(1_500);
});

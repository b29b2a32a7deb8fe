/**
 * Tests that the API returns text that users' backends can store. PostgreSQL rejects NUL, and Python can't
 * encode a lone surrogate.
 */
import { expect, test } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { startClusterForTest } from "./harness.ts";

/** A realistic bad string: Python decodes a Latin-1 byte in a file name as a lone surrogate. */
const GIVEN = "caf\udce9 \0 😀";
const SHOWN = "caf\ufffd \ufffd 😀";
/** A name with a lone surrogate would be refused. */
const [NAME, SHOWN_NAME] = ["café \0 😀", "café \ufffd 😀"];

test("NULs and lone surrogates in errors, notes and names are replaced in responses, but stored verbatim", async (context) => {
  const { url } = await startClusterForTest(context, { variables: { MACHINE_FAULT_WAIT_MS: "3600000" } });
  const { circuits, tasks, workers } = createClient({ url });
  await circuits.put("block", { system: "external" });
  const { vk_hash } = await circuits.get("block");
  const [workerId, bootId] = ["gpu", "boot"];
  await workers.register({
    worker_id: workerId,
    boot_id: bootId,
    max_concurrent_tasks: 1,
    circuits: [{ name: "block", vk_hash }],
    capabilities: ["files", "phases"],
    problems: [{ circuit: "other", reason: GIVEN }],
  });
  const { task_id } = await tasks.submit("block", { input: { text: GIVEN }, name: NAME });
  const pull = async () => (await workers.pull(workerId, { boot_id: bootId, max: 1, wait: 20 }))[0];
  const lease = await pull();
  const leaseId = String(lease?.lease_id);
  expect(lease?.input).toEqual({ text: GIVEN });

  await workers.heartbeat(workerId, {
    boot_id: bootId,
    leases: [{ lease_id: leaseId, phase: "fetching", note: GIVEN }],
  });
  const waiting = (await tasks.get(task_id)).waiting?.reason;
  const failure = { worker_id: workerId, error_code: "exit-71", message: GIVEN };
  // After two machine failures, the overview reports that the circuit is waiting for a repair.
  const ofMachine = { ...failure, retryable: true, cause: "machine" } as const;
  await workers.fail(leaseId, ofMachine);
  await workers.fail(String((await pull())?.lease_id), ofMachine);
  const worker = await workers.get(workerId);
  const overview = await (await fetch(`${url}/api/v1/overview`)).text();
  await workers.fail(String((await pull())?.lease_id), { ...failure, retryable: false });
  const [task, pipeline] = [await tasks.get(task_id), await tasks.pipeline(task_id)];

  const texts = {
    waiting,
    error: task.error,
    listed: (await tasks.list()).items[0]?.error,
    attempt: (await tasks.attempts(task_id)).items[0]?.error,
    first_cause: pipeline.first_cause?.error,
    failing: worker.failing?.error,
    problem: worker.problems?.[0]?.reason,
    overview,
  };
  for (const [place, text] of Object.entries(texts)) expect.soft(text, place).toContain(SHOWN);
  expect.soft([task.name, pipeline.steps[0]?.name]).toEqual([SHOWN_NAME, SHOWN_NAME]);
  const [listed, attempt] = [(await tasks.list()).items[0], (await tasks.attempts(task_id)).items[0]];
  for (const failed of [task, listed, attempt, pipeline.first_cause, worker.failing])
    expect.soft(failed).toMatchObject({ error_code: "exit-71" });
  const exported = await (await fetch(`${url}/api/v1/cluster/export`)).text();
  expect(exported).toContain(`"name":${JSON.stringify(NAME)}`);
  expect(exported).toContain(JSON.stringify(GIVEN).slice(1, -1));
  expect(exported).not.toContain("\ufffd");
});

/**
 * Runs a seeded random sequence of uploads, tasks, deletions and failovers on a real cluster, and then checks
 * the bucket's contents.
 */
import { expect, onTestFinished, test } from "vitest";
import { type Client, ClientError, createClient, type StoredFile } from "../../src/client/index.ts";
import { eventually, leaderOf, ready, startCluster } from "../cluster/harness.ts";
import { Random } from "../raft/simulation/random.ts";
import {
  hashOfStored,
  registerAndPull,
  seededBytes,
  sha256Of,
  type Token,
  TROIKA_TOKENS,
} from "./support.ts";

const SEED = Number(process.env.SEED ?? 1);
const STEPS = 70;

test(`the bucket contains exactly the referenced files, and tenants can't read each other's (seed ${SEED})`, async () => {
  const cluster = await startCluster({
    variables: {
      ...{ TROIKA_TOKENS, TENANTS: "separate", INPUT_RETENTION: "until-proved", FILE_PART_KIB: "1" },
      // With these timings, the last holds expire after the cluster has gone idle.
      ...{ FILE_HOLD_MS: "3000", SLEEP_AFTER_MS: "500", CHECKPOINT_ENTRIES: "20" },
    },
  });
  onTestFinished(() => cluster.stop());
  await ready(cluster);
  const as = (token: Token): Client => createClient({ url: cluster.url, token });
  await as("root").circuits.put("any", { system: "external" });
  const random = new Random(SEED);
  const tasks = new Map<string, { owner: Token; files: readonly StoredFile[]; open: boolean }>();
  // Use only a few distinct contents, so that tasks and tenants often upload identical files.
  const upload = (token: Token) => as(token).files.upload(seededBytes("content", 400 * random.between(1, 6)));
  const done = { submit: 0, abandon: 0, prove: 0, remove: 0, fail: 0 };
  const actions: Record<keyof typeof done, (owner: Token, step: number) => Promise<unknown>> = {
    async submit(owner, step) {
      const own = [...tasks.values()].flatMap((task) => (task.owner === owner ? task.files : []));
      const fresh = await upload(owner);
      const files = { fresh, known: random.pick(own) ?? fresh };
      const { task_id } = await as(owner).tasks.submit("any", { input: { step }, files });
      tasks.set(task_id, { owner, files: Object.values(files), open: true });
    },
    async abandon(owner, step) {
      const headers = { authorization: `Bearer ${owner}` };
      const { body } = await cluster.post(
        "/api/v1/files",
        { sha256: sha256Of(`${step}`), bytes: 1_025 },
        headers,
      );
      await cluster.json(`/api/v1/files/${body.file_id}/parts/1`, { method: "PUT", body: "x", headers });
    },
    async prove() {
      const lease = await registerAndPull(as("gpu"), "any");
      const task = lease && tasks.get(lease.task_id);
      if (lease === undefined || task === undefined) return;
      for (const file of task.files)
        expect(await hashOfStored(as("gpu"), file.file_id).catch(String)).toBe(file.sha256);
      const result = await upload("gpu");
      await as("gpu").workers.complete(lease.lease_id, { worker_id: "any", proof: result });
      Object.assign(task, { files: [result], open: false });
    },
    async remove() {
      const [taskId, task] = random.pick([...tasks]) ?? [];
      if (taskId === undefined || task === undefined) return;
      if (task.open) await as(task.owner).tasks.cancel(taskId);
      await as(task.owner).tasks.delete(taskId);
      tasks.delete(taskId);
    },
    async fail(owner, step) {
      const leader = await leaderOf(cluster);
      await actions.remove(owner, step);
      await as("root").fault(leader, "stop");
      await actions.submit(owner, step).finally(() => as("root").fault(leader, "start"));
    },
  };
  for (let step = 0; step < STEPS; step++) {
    const action =
      step % 14 === 13
        ? "fail"
        : random.pick(["submit", "submit", "submit", "abandon", "prove", "prove", "remove"] as const);
    try {
      await actions[action](random.pick(["ann", "bob"] as const), step);
      done[action]++;
    } catch (error) {
      // On a busy machine, a hold this short can expire before a task references the file.
      if (!(error instanceof ClientError && error.code === "file-not-found")) throw error;
    }
  }
  expect(Math.min(...Object.values(done))).toBeGreaterThan(1);

  const bucket = await cluster.bucket();
  const stored = async () =>
    new Set((await bucket.list({ prefix: "" })).objects.map(({ key }) => key.split("/")[1]));
  const filesOf = (...owners: readonly Token[]) =>
    new Map(
      [...tasks.values()].flatMap(({ owner, files }) =>
        owners.includes(owner) ? files.map((file) => [file.file_id, file.sha256] as const) : [],
      ),
    );
  const referenced = filesOf("ann", "bob");
  expect(referenced.size).toBeGreaterThan(3);
  await expect.poll(stored).toEqual(new Set(referenced.keys()));
  for (const owner of ["ann", "bob"] as const)
    for (const fileId of referenced.keys())
      expect(await hashOfStored(as(owner), fileId).catch(({ code }) => code)).toBe(
        filesOf(owner).get(fileId) ?? "file-not-found",
      );
  while (tasks.size > 0) await actions.remove("ann", 0);
  await eventually("the bucket is empty", async () => (await stored()).size === 0);
});

/** Checks, on a real cluster, which holds the client releases when a submission is replayed. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { type Client, createClient, type StoredFile, type WriteOptions } from "../../src/client/index.ts";
import { startCluster, type TestCluster } from "../../testing/index.ts";

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster({ variables: { REPLICAS: "1" } });
  await cluster.client.circuits.put("job", { system: "external" });
});
afterAll(() => cluster.close());

const bodyOf = (file: StoredFile) => ({ input: {}, files: { data: file } });

/** Deletes all tasks, and returns whether a hold still keeps the file. */
async function isHeld({ file_id }: StoredFile): Promise<boolean> {
  const { tasks, files } = cluster.client;
  for await (const { task_id } of tasks.listAll()) {
    await tasks.cancel(task_id);
    await tasks.delete(task_id);
  }
  return (await files.list()).items.some((file) => file.file_id === file_id);
}

/** Returns a client whose first submission reaches the cluster, and then receives `replace`'s result. */
function disturbed(replace: (again: () => Promise<Response>) => Promise<Response>): Client {
  let submissions = 0;
  return createClient({
    url: cluster.url,
    async fetch(url, request) {
      const response = await fetch(url, request);
      const isFirst = String(url).includes("/tasks/") && submissions++ === 0;
      return isFirst ? replace(() => fetch(url, request)) : response;
    },
  });
}

const lose = () => Promise.reject(new TypeError("fetch failed"));

describe.each([
  {
    path: "job",
    wire: bodyOf,
    submit: ({ tasks }: Client, file: StoredFile, options?: WriteOptions): Promise<unknown> =>
      tasks.submit("job", bodyOf(file), options),
  },
  {
    path: "batch",
    wire: (file: StoredFile) => ({ items: [{ circuit: "job", ...bodyOf(file) }] }),
    submit: ({ tasks }: Client, file: StoredFile, options?: WriteOptions): Promise<unknown> =>
      tasks.batch([{ circuit: "job", ...bodyOf(file) }], options),
  },
])("a replayed POST /api/v1/tasks/$path", ({ path, wire, submit }) => {
  function scenario() {
    const key = crypto.randomUUID();
    const upload = (options?: WriteOptions) => cluster.client.files.upload(new Blob([key]), options);
    /** Submits the task as an earlier process did, which consumes one hold. */
    async function submitElsewhere(file: StoredFile): Promise<void> {
      const headers = { "content-type": "application/json", "idempotency-key": key };
      const request = { method: "POST", headers, body: JSON.stringify(wire(file)) };
      expect((await fetch(`${cluster.url}/api/v1/tasks/${path}`, request)).ok).toBe(true);
    }
    return { key: { idempotency_key: key }, upload, submitElsewhere };
  }

  test("releases the hold of a restarted service's second upload", async () => {
    const { key, upload, submitElsewhere } = scenario();
    await submitElsewhere(await upload());
    const file = await upload();
    await submit(cluster.client, file, key);
    expect(await isHeld(file)).toBe(false);
  });

  test("releases the hold of a new client's second upload", async () => {
    const { key, upload } = scenario();
    await submit(cluster.client, await upload(), key);
    const file = await upload();
    await submit(createClient({ url: cluster.url }), file, key);
    expect(await isHeld(file)).toBe(false);
  });

  test("keeps another task's hold if the upload was replayed too", async () => {
    const { key, upload, submitElsewhere } = scenario();
    const own = { idempotency_key: crypto.randomUUID() };
    await submitElsewhere(await upload(own));
    await upload();
    const file = await upload(own);
    await submit(cluster.client, file, key);
    expect(await isHeld(file)).toBe(true);
  });

  test("keeps another task's hold if a restarted service resends a stored body", async () => {
    const { key, upload, submitElsewhere } = scenario();
    const stored: StoredFile = JSON.parse(JSON.stringify(await upload()));
    await submitElsewhere(stored);
    const file = await upload();
    await submit(cluster.client, stored, key);
    expect(await isHeld(file)).toBe(true);
  });

  test("keeps another task's hold if an earlier task has used the upload", async () => {
    const { key, upload, submitElsewhere } = scenario();
    await submitElsewhere(await upload());
    const used = await upload();
    await cluster.client.tasks.submit("job", { ...bodyOf(used), input: { other: true } });
    const file = await upload();
    await submit(cluster.client, used, key);
    expect(await isHeld(file)).toBe(true);
  });

  test.each<[string, (file: StoredFile, key: WriteOptions) => Promise<unknown>]>([
    ["an attempt whose response was lost", (file, key) => submit(disturbed(lose), file, key)],
    [
      "a proxy that repeats a request",
      (file) =>
        submit(
          disturbed((again) => again()),
          file,
        ),
    ],
    [
      "an earlier call",
      async (file, key) => {
        await submit(cluster.client, { ...file }, key);
        await submit(cluster.client, file, key);
      },
    ],
    [
      "another client's failed call",
      async (file, key) => {
        await expect(submit(disturbed(lose), { ...file }, { ...key, retry_for_ms: 0 })).rejects.toThrow(
          "reach",
        );
        await submit(cluster.client, file, key);
      },
    ],
    [
      "a later call that overtook it",
      (file, key) => {
        const slow = createClient({
          url: cluster.url,
          fetch: (...request) => submit(cluster.client, file, key).then(() => fetch(...request)),
        });
        return submit(slow, file, key);
      },
    ],
  ])("keeps another task's hold if its own was consumed by %s", async (_, run) => {
    const { key, upload } = scenario();
    await upload();
    const file = await upload();
    await run(file, key);
    expect(await isHeld(file)).toBe(true);
  });
});

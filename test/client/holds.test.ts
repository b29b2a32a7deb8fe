/** Checks, on a real cluster, which holds end when a submission is repeated. */
import { afterAll, assert, beforeAll, describe, expect, test } from "vitest";
import type { BatchSubmitted } from "../../src/api/tasks.ts";
import { type Client, createClient, type StoredFile, type WriteOptions } from "../../src/client/index.ts";
import { startCluster, type TestCluster } from "../../testing/index.ts";
import { exportOf } from "../backup/support.ts";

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

  test("releases the hold of a second upload by the same client, or by a program without one", async () => {
    const { key, upload, submitElsewhere } = scenario();
    await submit(cluster.client, await upload(), key);
    await submit(cluster.client, await upload(), key);
    const file = await upload();
    await submitElsewhere(file);
    expect(await isHeld(file)).toBe(false);
  });

  test("replays a request that had no names, as from before the upgrade was finalized", async () => {
    const { key, upload, submitElsewhere } = scenario();
    const { hold: _, ...nameless } = await upload();
    await submitElsewhere(nameless);
    const file = await upload();
    await submit(cluster.client, file, key);
    expect(await isHeld(file)).toBe(false);
  });

  test("keeps another task's hold if it is resent with a new key", async () => {
    const { upload } = scenario();
    const file = await upload();
    await submit(cluster.client, file);
    await upload();
    await submit(cluster.client, file);
    expect(await isHeld(file)).toBe(true);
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

const uploadsOf = (count: number): Promise<StoredFile[]> => {
  const content = new Blob([crypto.randomUUID()]);
  return Promise.all(Array.from({ length: count }, () => cluster.client.files.upload(content)));
};

test("two equal uploads in one task leave nothing once it is deleted, and no name is stored", async () => {
  const { tasks, circuits } = cluster.client;
  const [[a, b], [key]] = [await uploadsOf(2), await uploadsOf(1)];
  assert(a?.hold && b?.hold && key?.hold);
  await tasks.submit("job", { files: { a, b } });
  await circuits.put("with-key", { system: "external", artifacts: { key } });
  const exported = (await exportOf(cluster.client)).join();
  expect([a.file_id, key.file_id].filter((id) => exported.includes(id))).toHaveLength(2);
  expect([a.hold, b.hold, key.hold].filter((name) => exported.includes(name))).toEqual([]);
  expect(await isHeld(a)).toBe(false);
});

test("releasing an upload twice keeps another upload's hold", async () => {
  const [own, other] = await uploadsOf(2);
  assert(own && other);
  for (const _ of [1, 2]) await cluster.client.files.release(own);
  expect(await isHeld(own)).toBe(true);
  await cluster.client.files.release(other);
  expect(await isHeld(own)).toBe(false);
});

test("a batch with 8,000 long names fits in the log, and is replayed with other names", async () => {
  const [file] = await uploadsOf(1);
  assert(file);
  const batchWith = (name: string) =>
    Array.from({ length: 500 }, (_, n) => {
      const references = Array.from({ length: 16 }, (_, at) => [
        `f${at}`,
        { file_id: file.file_id, hold: name },
      ]);
      return { circuit: "job", input: { n }, files: Object.fromEntries(references) };
    });
  const send = async (name: string) => {
    const headers = { "idempotency-key": "long-names" };
    const request = { method: "POST", headers, body: JSON.stringify({ items: batchWith(name) }) };
    const response = await fetch(`${cluster.url}/api/v1/tasks/batch`, request);
    const { items } = (await response.json()) as BatchSubmitted;
    return [response.headers.get("idempotency-replayed"), items] as const;
  };
  const [, items] = await send('"'.repeat(255));
  expect(items.filter((item) => "problem" in item)).toEqual([]);
  expect(await send("short")).toEqual(["true", items]);
});

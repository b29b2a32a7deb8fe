/** Tests how damaged files are repaired on R2. `disk.test.ts` and `s3.system.test.ts` cover the other stores. */
import { join } from "node:path";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { createClient } from "../../src/client/index.ts";
import type { Bytes } from "../../src/files/store.ts";
import { troika } from "../cli/in-process.ts";
import { type Cluster, ready, startCluster } from "../cluster/harness.ts";
import { type DamageSite, damage, damageSuite, SMALL_PARTS, temporaryDirectory } from "./damage-suite.ts";
import { hashOfStored, seededBytes, sha256Of, type Token, TROIKA_TOKENS } from "./support.ts";

async function siteOf(cluster: Cluster): Promise<DamageSite> {
  await ready(cluster);
  const bucket = await cluster.bucket();
  return {
    url: cluster.url,
    list: async (prefix) => (await bucket.list({ prefix })).objects.map(({ key }) => key),
    read: async (key) => new Uint8Array(await buffer((await bucket.get(key))?.body ?? Readable.from([]))),
    // The store only writes streams, but R2 also accepts bytes.
    write: (key, bytes) => bucket.put(key, bytes as unknown as Bytes),
  };
}

damageSuite(async () => {
  const open = await startCluster({ variables: SMALL_PARTS });
  onTestFinished(() => open.stop());
  return siteOf(open);
});

let cluster: Cluster;
let site: DamageSite;
beforeAll(async () => {
  cluster = await startCluster({ variables: { ...SMALL_PARTS, TROIKA_TOKENS } });
  site = await siteOf(cluster);
});
afterAll(() => cluster.stop());

const as = (token: Token) => createClient({ url: cluster.url, token });

test("only a file's readers can report it, and a false report costs one upload and changes no data", async () => {
  const bytes = seededBytes("healthy", 3_000);
  const upload = async () => (await as("root").files.upload(bytes)).file_id;
  const key = await as("root").files.upload(bytes);
  for (const token of ["bob", "gpu", "eye"] as const)
    await expect(as(token).files.reportDamage(key.file_id)).rejects.toMatchObject({ code: "file-not-found" });
  await as("root").circuits.put("keyed", { system: "external", artifacts: { key } });
  expect(await upload()).toBe(key.file_id);

  await as("gpu").files.reportDamage(key.file_id);
  const copy = await upload();
  expect([copy === key.file_id, await upload()]).toEqual([false, copy]);
  expect(await hashOfStored(as("gpu"), key.file_id)).toBe(key.sha256);
  await as("root").files.release(key.file_id);
  await as("root").circuits.retire("keyed");
  await expect.poll(() => site.list(`files/${key.file_id}/`)).toEqual([]);
});

test("the replacement for a damaged file has a named hold, which a retry doesn't add again", async () => {
  const { files } = as("ann");
  const upload = () => files.upload(seededBytes("replaced twice", 100), { idempotency_key: "replacing" });
  const ids = new Set<string>();
  for (const _ of [1, 2, 3]) {
    const file = await upload();
    expect(await upload()).toEqual({ ...file, hold: expect.any(String) });
    expect((await files.list()).items.find(({ file_id }) => file_id === file.file_id)?.holds).toBe(1);
    await files.reportDamage(file.file_id);
    ids.add(file.file_id);
  }
  expect(ids.size).toBe(3);
});

test("retrying an upload that replaced a file doesn't release another upload's hold", async () => {
  const { files } = as("bob");
  const bytes = seededBytes("held", 100);
  const { file_id } = await files.upload(bytes);
  await files.upload(bytes);
  await files.reportDamage(file_id);
  for (const _ of [1, 2]) await files.upload(bytes, { idempotency_key: "retried" });
  // Each of the first two uploads still has its hold, so the file survives the release of one.
  await files.release(file_id);
  expect(await hashOfStored(as("bob"), file_id)).toBe(sha256Of(bytes));
});

test("a backup reports the damage that it finds, and restoring or verifying a file withdraws the report", async () => {
  vi.stubEnv("TROIKA_URL", cluster.url).stubEnv("TROIKA_TOKEN", "root");
  onTestFinished(() => void vi.unstubAllEnvs());
  const [saved, unsaved] = [seededBytes("saved", 3_000), seededBytes("unsaved", 3_000)];
  const upload = async (bytes: Uint8Array) => (await as("ann").files.upload(bytes)).file_id;
  const [savedId, unsavedId] = [await upload(saved), await upload(unsaved)];
  await damage(site, unsavedId, "altered", 1);
  // A repeated upload doesn't read the stored file, so it can't notice this.
  expect(await upload(unsaved)).toBe(unsavedId);
  const backup = join(temporaryDirectory(), "backup");
  expect((await troika("backup", backup)).errors).toContain(`the backup is missing file ${unsavedId}`);
  expect(await hashOfStored(as("ann"), await upload(unsaved))).toBe(sha256Of(unsaved));
  await troika("files", "delete", unsavedId);
  expect((await troika("backup", backup)).errors).toBe("");

  await damage(site, savedId, "altered", 1);
  await as("ann").files.reportDamage(savedId);
  await troika("import", backup, "--files-only");
  expect([await upload(saved), await hashOfStored(as("ann"), savedId)]).toEqual([savedId, sha256Of(saved)]);

  await as("ann").files.reportDamage(savedId);
  await troika("import", backup, "--files-only");
  expect(await upload(saved)).toBe(savedId);
});

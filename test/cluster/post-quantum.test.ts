/** Tests sealing with the post-quantum keys that age has made by default since 1.4. */
import { readFileSync } from "node:fs";
import { Encrypter, generateHybridIdentity, identityToRecipient } from "age-encryption";
import { afterAll, beforeAll, expect, test } from "vitest";
import { encryptText } from "../../src/client/age.ts";
import { seal } from "../../src/client/sealed.ts";
import { sealArguments } from "../../src/dashboard/model/tasks/commands.ts";
import { startCluster } from "../../testing/index.ts";
import { troika as runCli } from "../cli/in-process.ts";
import { SECRET, type SealedFixture, startSealedFixture } from "./sealed-fixture.ts";

async function newKey() {
  const identity = await generateHybridIdentity();
  return { identity, recipient: await identityToRecipient(identity) };
}

const [pool, own, fileKey, other] = [await newKey(), await newKey(), await newKey(), await newKey()];
const shortFormOf = ({ recipient }: typeof pool) =>
  expect.stringMatching(new RegExp(`^${recipient.slice(0, 16)}:[0-9a-f]{64}$`));

let setting: SealedFixture;
beforeAll(async () => {
  setting = await startSealedFixture();
  setting.written("my.key", own.identity);
  const file = setting.written("pool.key", `# public key: ${pool.recipient}\n${pool.identity}\n`);
  await setting.startPool({ TROIKA_IDENTITY_FILE: file, CIRCUITS: "echo" });
}, 60_000);
afterAll(() => setting?.close());

async function submitTo(recipient: string) {
  const { tasks } = setting.client;
  const body = await seal("echo", { input: { n: SECRET } }, { recipient, result_to: own.recipient });
  return tasks.get((await tasks.submit("echo", body)).task_id);
}

test("the CLI seals to a post-quantum pool key, and decrypts the result with another", async () => {
  const { troika, at, written } = setting;
  expect((await troika("key", at("pool.key"))).text).toBe(pool.recipient);
  const flags = ["--file", `data=${written("data", SECRET)}`, "--identity", at("my.key"), "--out", at("out")];
  const { text } = await troika("submit", "echo", "{}", "--seal", pool.recipient, ...flags, "--json");
  expect(JSON.parse(text)).toMatchObject({ status: "completed", sealed_to: shortFormOf(pool) });
  expect(readFileSync(at("out", "result.bin"), "utf8")).toBe(`{}${SECRET}`);
});

test("a file may be encrypted with a post-quantum key", async () => {
  const { tasks, files } = setting.client;
  const encrypter = new Encrypter();
  encrypter.addRecipient(fileKey.recipient);
  const data = await files.upload(await encrypter.encrypt(SECRET));
  const named = { data: { sha256: data.sha256, key: fileKey.identity } };
  const plain = JSON.stringify({ circuit: "echo", files: named, result_to: own.recipient });
  const sealed = { recipient: pool.recipient, envelope: await encryptText(plain, pool.recipient) };
  const { task_id } = await tasks.submit("echo", { sealed, files: { data } });
  expect(await tasks.wait(task_id)).toMatchObject({ status: "completed" });
});

test("a task waits for its own key, even if that begins like the pool's", async () => {
  const { tasks } = setting.client;
  const { sealed } = structuredClone(await seal("echo", {}, { recipient: other.recipient }));
  const recipient = pool.recipient.slice(0, -100) + other.recipient.slice(-100);
  const { task_id } = await tasks.submit("echo", { sealed: { ...sealed, recipient } });
  expect(await tasks.get(task_id)).toMatchObject({ status: "pending", waiting: { for: "matching-worker" } });
});

test("a short form is never used as a key", async () => {
  const task = await submitTo(other.recipient);
  const recipient = task.sealed_to ?? "";
  await expect(seal("echo", {}, { recipient })).rejects.toThrow("must be a public key");
  const sealed = { recipient, envelope: await encryptText("{}", other.recipient) };
  await expect(setting.client.tasks.submit("echo", { sealed })).rejects.toThrow("must be an age recipient");
  expect(sealArguments(task)).toContain("--seal POOL_KEY");
});

test("an export contains only short forms, and another cluster imports it", async () => {
  const { task_id } = await submitTo(other.recipient);
  const text = (await Array.fromAsync(setting.client.cluster.export())).join("\n");
  expect([pool, other].filter(({ recipient }) => text.includes(recipient))).toEqual([]);
  const second = await startCluster({ variables: { REPLICAS: "1" } });
  try {
    const file = setting.written("export.jsonl", `${text}\n`);
    await runCli("import", file, "--accept-settings", "--url", second.url);
    expect(await second.client.tasks.get(task_id)).toMatchObject({ sealed_to: shortFormOf(other) });
  } finally {
    await second.close();
  }
}, 60_000);

test("the secret doesn't appear in any request, log, export or store", () => setting.expectNoSecret());

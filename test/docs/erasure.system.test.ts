/**
 * Follows the manual's steps for erasing a user's data before and after a restore, and then searches a real S3
 * server's bucket for it. The commands are read from the manual.
 */
import { execFile, spawnSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { describe, expect, onTestFinished, test } from "vitest";
import { type Client, createClient } from "../../src/client/index.ts";
import { convertToLegacyBackup, exportIn, newCluster, newDirectory } from "../backup/support.ts";
import { troika } from "../cli/in-process.ts";
import { ready, startCluster } from "../cluster/harness.ts";
import { sha256Of } from "../files/support.ts";
import { hasS3, startS3 } from "../support/s3.ts";
import { examplesOf, textOf } from "./examples.ts";

const DAY_MS = 86_400_000;
const hasPrograms = hasS3() && ["rclone", "jq"].every((name) => spawnSync(name, ["--help"]).status === 0);

const CLI = join(import.meta.dirname, "../../cli/troika.js");
const CLEAN_UP =
  examplesOf("reference/backups").find(({ text }) => text.includes("rclone lsf"))?.text ?? "false";

/** Returns the arguments of a `troika` command, after checking that the page on erasure still contains it. */
function documented(command: string): string[] {
  expect(textOf("reference/access")).toContain(`\`troika ${command}\``);
  return command.split(" ");
}

async function submit(client: Client, tag: string, content: string): Promise<void> {
  const data = await client.files.upload(new TextEncoder().encode(content));
  await client.tasks.submit("blocks", { input: {}, files: { data }, tags: [tag] });
}

async function eraseAnn(url: string): Promise<void> {
  const cli = async (args: readonly string[]) => (await troika(...args, "--url", url)).output;
  await cli(documented("cancel --tag u-4821"));
  await cli(documented("delete --tag u-4821"));
  expect(JSON.parse(await cli(["tasks", "--tag", "u-4821", "--json"])).items).toEqual([]);
  const { items } = JSON.parse(await cli([...documented("files"), "--json"]));
  const { file_id } = items.find(({ sha256 }: { sha256: string }) => sha256 === sha256Of("ann-held."));
  expect(await cli(["files"])).toMatch(new RegExp(`${file_id} .* complete +1 hold until`));
  await cli(documented("files delete ID").with(-1, file_id));
}

async function newStore() {
  const [s3, cwd] = [await startS3(), newDirectory()];
  onTestFinished(() => s3.stop());
  mkdirSync(cwd);
  const { origin, pathname } = new URL(s3.variables.S3_URL);
  const env = {
    PATH: process.env.PATH,
    HOME: cwd,
    BUCKET: pathname.slice(1),
    RCLONE_CONFIG_STORE_TYPE: "s3",
    RCLONE_CONFIG_STORE_PROVIDER: "Other",
    RCLONE_CONFIG_STORE_ENDPOINT: origin,
    RCLONE_CONFIG_STORE_ACCESS_KEY_ID: s3.variables.S3_ACCESS_KEY_ID,
    RCLONE_CONFIG_STORE_SECRET_ACCESS_KEY: s3.variables.S3_SECRET_ACCESS_KEY,
  };
  const shell = async (text: string) => (await promisify(execFile)("sh", ["-c", text], { cwd, env })).stdout;
  /** Runs the manual's script, with `filter` applied to the output of `troika`. */
  const cleanUp = (url: string, filter = "") =>
    shell(`troika() { "${process.execPath}" "${CLI}" "$@" --url ${url}${filter}; }\n${CLEAN_UP}`);
  async function start() {
    const cluster = await startCluster({ variables: { REPLICAS: "1", ...s3.variables } });
    onTestFinished(() => cluster.stop());
    await ready(cluster);
    return { cluster, url: cluster.url, client: createClient({ url: cluster.url }) };
  }
  const contents = async () => (await shell('rclone cat "store:$BUCKET"')).split(".").filter(Boolean).sort();
  return { cwd, cleanUp, start, contents };
}

describe.runIf(hasPrograms)("erasing a user's data", { timeout: 180_000 }, () => {
  test("leaves nothing in a reused bucket that has been cleaned up", async () => {
    const { cwd, cleanUp, start, contents } = await newStore();
    const [old, backup] = [await start(), join(cwd, "backup")];
    await old.client.circuits.put("blocks", { system: "external" });
    await submit(old.client, "u-4821", "ann-early.");
    await submit(old.client, "bob", "bob-early.");
    await old.client.files.upload(new TextEncoder().encode("ann-held."));
    await troika("backup", backup, "--url", old.url);
    await eraseAnn(old.url);
    await expect.poll(contents, { timeout: 60_000 }).toEqual(["bob-early"]);
    await submit(old.client, "u-4821", "ann-late.");
    await old.cluster.stop();

    const { url, client } = await start();
    await expect(cleanUp(url)).rejects.toThrow("deleted, because the cluster uses none");
    await expect(troika("import", backup, "--url", url)).rejects.toThrow("--reuse-bucket");
    await troika("import", backup, "--reuse-bucket", "--url", url);
    await expect(cleanUp(url, " | head -n -1")).rejects.toThrow("deleted, because the export is incomplete");
    expect(await contents()).toEqual(["ann-early", "ann-held", "ann-late", "bob-early"]);
    await cleanUp(url);
    await submit(client, "bob", "bob-late.");
    await cleanUp(url);
    expect(await contents()).toEqual(["ann-early", "ann-held", "bob-early", "bob-late"]);
    await eraseAnn(url);
    await expect.poll(contents, { timeout: 60_000 }).toEqual(["bob-early", "bob-late"]);
  });

  test("can remove a restored task that has outlived its retention", async () => {
    const [old, restored, backup] = [await newCluster(), await newCluster(), newDirectory()];
    await old.client.circuits.put("blocks", { system: "external" });
    for (const user of ["slow", "overdue", "recent"]) await submit(old.client, user, user);
    await old.cli("cancel", "--circuit", "blocks");
    await old.cli("backup", backup);
    // The first task finished late, so it keeps retention from reaching the second.
    const ages: Record<string, RegExp> = { slow: /("created_at":)(\d+)/, overdue: /("\w+_at":)(\d+)/g };
    const aged = exportIn(backup).replace(/^.*"tags":\["(slow|overdue)"\].*$/gm, (line, tag) =>
      line.replace(ages[tag] as RegExp, (_, name, time) => name + (time - 400 * DAY_MS)),
    );
    writeFileSync(join(convertToLegacyBackup(backup), "backup.jsonl"), aged);
    await restored.cli("import", backup);
    expect((await restored.client.tasks.list()).items).toHaveLength(3);
    const cutoff = new Date(Date.now() - DAY_MS).toISOString();
    await restored.cli(...documented("delete --created-before TIME").with(-1, cutoff));
    expect((await restored.client.tasks.list()).items.map(({ tags }) => tags)).toEqual([["recent"]]);
  });
});

test.runIf(hasPrograms)("the manual's command finds a backup's last seq, as the import does", async () => {
  const [{ cli, client }, backup] = [await newCluster(), newDirectory()];
  const [, command = "false"] = /`(jq .*?)`/.exec(textOf("disaster")) ?? [];
  const lastSeq = async () => (await promisify(execFile)("sh", ["-c", command], { cwd: backup })).stdout;
  await cli("backup", backup);
  expect(await lastSeq()).toBe("0\n");
  for (const seq of [7, 8]) await client.events.append({ Critical: { Sent: { seq } } });
  await cli("backup", backup);
  expect(await lastSeq()).toBe("2\n");

  // The cluster may have deleted all of its events.
  const file = join(convertToLegacyBackup(backup), "backup.jsonl");
  const head = JSON.parse(readFileSync(file, "utf8").split("\n")[0] ?? "");
  writeFileSync(file, `${JSON.stringify({ ...head, events_forgotten: 5 })}\n{"type":"end","lines":2}\n`);
  expect(await lastSeq()).toBe("5\n");
  expect((await (await newCluster()).cli("import", backup)).output).toContain("after seq 5 ");
});

test.runIf(hasPrograms)("the manual's command finds where a reader with only an ID resumes", async () => {
  const [{ cli, client }, restored, backup] = [await newCluster(), await newCluster(), newDirectory()];
  const [, command = "false"] = /`(jq [^`]*615[^`]*)`/.exec(textOf("disaster")) ?? [];
  const append = async (nth: number) => {
    await client.operations.put(`between-${nth}`, { type: "claim", payload: nth });
    await client.events.append({ Critical: { Sent: { nth } } });
  };
  for (const nth of [1, 2, 3]) await append(nth);
  await cli("backup", backup);
  await append(4);
  await restored.cli("import", backup);

  const unread = [];
  for (const id of (await client.events.list({ after: 0, limit: 10 })).ids ?? []) {
    await expect(restored.client.events.list({ after: id })).rejects.toMatchObject({ status: 410 });
    const line = command.replace("615", id.replace(/\..*/, ""));
    const { stdout } = await promisify(execFile)("sh", ["-c", line], { cwd: backup });
    unread.push((await restored.client.events.list({ after: stdout.trim(), limit: 10 })).seqs);
  }
  expect(unread).toEqual([[2, 3], [3], [], []]);
});

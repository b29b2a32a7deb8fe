/**
 * Tests the backup job that we ship, using the `backup` role, rclone and a real S3 server. The command line
 * is read from the systemd unit, and the settings from backup.env. Neither systemd nor Kubernetes actually
 * runs.
 */
import { execFile, spawnSync } from "node:child_process";
import {
  copyFileSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { isDeepStrictEqual, parseEnv, promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { INSTALLATION as ROOT } from "../../process/installation.ts";
import { type Client, createClient } from "../../src/client/index.ts";
import { hashOfStored, seededBytes } from "../files/support.ts";
import { hasS3, type S3Server, startS3 } from "../support/s3.ts";
import { startWorkerd, type Workerd } from "../support/workerd.ts";

type Variables = Readonly<Record<string, string>>;

const shipped = (name: string): string => readFileSync(join(ROOT, "deploy/backup", name), "utf8");
const hasRclone = spawnSync("rclone", ["version"]).status === 0;

function partsIn(backup: string): Record<string, string> {
  const files = join(backup, "files");
  const parts = readdirSync(files, { recursive: true, encoding: "utf8" }).filter((path) =>
    path.includes("/"),
  );
  return Object.fromEntries(parts.map((path) => [path, readFileSync(join(files, path), "base64")]));
}

describe.runIf(hasS3() && hasRclone)("the backup job", () => {
  const directory = mkdtempSync(join(tmpdir(), "troika-backup-"));
  const dir = join(directory, "my backup");
  const exported = join(dir, "backup.jsonl");
  let s3: S3Server;
  let cluster: Workerd;
  let client: Client;
  let operator: string;
  let secrets: Variables;
  let settings: NodeJS.ProcessEnv;

  async function run(program: string, args: readonly string[], variables: Variables = {}) {
    const env = { PATH: process.env.PATH, HOME: directory, ...settings, ...variables };
    return promisify(execFile)(program, args, { cwd: directory, env });
  }
  const troika = (args: readonly string[], variables?: Variables) =>
    run(process.execPath, [join(ROOT, "cli/troika.js"), ...args], variables);

  function job(variables: Variables = {}) {
    const [, line = ""] = /^ExecStart=\S+ \S+ (.*)/m.exec(shipped("troika-backup.service")) ?? [];
    const args = line.split(" ").map((word) => {
      const [, name = ""] = /^\$\{(\w+)\}$/.exec(word) ?? [];
      return variables[name] ?? settings[name] ?? word.replace("/var/lib/troika-backup", dir);
    });
    return troika(args, variables);
  }

  beforeAll(async () => {
    const create = async (name: string, role: string) =>
      (await troika(["token", name, role, "--file", "tokens.json"])).stdout.trim();
    s3 = await startS3();
    operator = await create("ops", "operator");
    const TROIKA_TOKEN = await create("nightly", "backup");
    secrets = JSON.parse(readFileSync(join(directory, "tokens.json"), "utf8"));
    cluster = await startWorkerd({ ...secrets, ...s3.variables, FILE_PART_KIB: "64" });
    client = createClient({ url: cluster.url, token: operator });
    settings = {
      ...parseEnv(shipped("backup.env")),
      TROIKA_URL: cluster.url,
      TROIKA_TOKEN,
      FILES_FROM: "store:troika/files",
      RCLONE_CONFIG_STORE_ENDPOINT: new URL(s3.variables.S3_URL).origin,
      RCLONE_CONFIG_STORE_ACCESS_KEY_ID: s3.variables.S3_ACCESS_KEY_ID,
      RCLONE_CONFIG_STORE_SECRET_ACCESS_KEY: s3.variables.S3_SECRET_ACCESS_KEY,
    };
  }, 120_000);
  afterAll(async () => {
    await Promise.all([cluster?.close(), s3?.stop()]);
    rmSync(directory, { recursive: true });
  });

  test("a backup restores tasks and files into a second cluster, which can't overwrite that backup", async () => {
    const key = await client.files.upload(seededBytes("key", 200_000));
    const trace = await client.files.upload(seededBytes("trace", 70_000));
    const empty = await client.files.upload(new Uint8Array());
    await client.circuits.put("blocks", { system: "external", artifacts: { key } });
    const { task_id } = await client.tasks.submit("blocks", { input: { n: 1 }, files: { trace, empty } });
    expect((await job()).stdout).toMatch(/and 3 files to .*\.\n$/);
    expect([exported, join(dir, "files")].map((path) => statSync(path).mode & 0o077)).toEqual([0, 0]);

    const S3_URL = `${s3.variables.S3_URL}-second`;
    expect((await s3.fetch("-second", { method: "PUT" })).ok).toBe(true);
    const second = await startWorkerd({ ...secrets, ...s3.variables, S3_URL, CLUSTER_ID: "second" });
    onTestFinished(() => second.close());
    await expect(job({ TROIKA_URL: second.url })).rejects.toThrow(/belongs to another cluster.* rename /);

    await run("rclone", ["copy", join(dir, "files"), "store:troika-second/files"]);
    const imported = await troika(["import", exported, "--reuse-bucket"], {
      TROIKA_URL: second.url,
      TROIKA_TOKEN: operator,
    });
    expect(imported.stderr).toBe("");
    const restored = createClient({ url: second.url, token: operator });
    expect((await restored.tasks.get(task_id)).status).toBe("pending");
    for (const { file_id, sha256 } of [key, trace, empty])
      expect(await hashOfStored(restored, file_id)).toBe(sha256);
  });

  test.each(["store:troika/files", ""])(
    "a damaged copy is repaired, with FILES_FROM=%s",
    async (FILES_FROM) => {
      const good = partsIn(dir);
      const path = join(dir, "files", Object.keys(good).find((name) => good[name] !== "") ?? "");
      writeFileSync(
        path,
        readFileSync(path).map((byte) => byte + 1),
      );
      const { stderr } = await job({ FILES_FROM });
      expect(isDeepStrictEqual(partsIn(dir), good)).toBe(true);
      expect(stderr).toContain("Check the backup disk");
    },
  );

  test("the previous backup is preserved if a file isn't copied", async () => {
    const last = readFileSync(exported, "utf8");
    const { file_id } = await client.files.upload(seededBytes("new", 100));
    const lacks = `file ${file_id} was not copied.`;
    await expect(job({ FILES_FROM: "store:troika/elsewhere" })).rejects.toThrow(
      `${lacks} See rclone's errors`,
    );
    expect(readFileSync(exported, "utf8")).toBe(last);
    expect(readdirSync(dir).toSorted()).not.toContain(".incomplete");
  });

  test("a deleted file is removed from the backup, and a file that the store has lost doesn't fail the job", async () => {
    const secret = await client.files.upload(seededBytes("secret", 100));
    await job();
    expect(existsSync(join(dir, "files", secret.file_id))).toBe(true);
    await client.files.delete(secret.file_id);
    const lost = await client.files.upload(seededBytes("lost", 100));
    await run("rclone", ["delete", `store:troika/files/${lost.file_id}`]);
    expect((await job()).stderr).toContain(`the backup is missing file ${lost.file_id}`);
    expect(existsSync(join(dir, "files", secret.file_id))).toBe(false);
  });

  test("a truncated object in the store doesn't overwrite an intact copy", async () => {
    const { file_id } = await client.files.upload(seededBytes("cut later", 100));
    await job();
    const good = partsIn(dir);
    const part = Object.keys(good).find((name) => name.startsWith(file_id));
    writeFileSync(join(directory, "cut"), "cut");
    await run("rclone", ["copyto", join(directory, "cut"), `store:troika/files/${part}`]);
    await job({ FILES_FROM: "store:troika/files" });
    expect(isDeepStrictEqual(partsIn(dir), good)).toBe(true);
    expect((await troika(["backup", "--verify", dir])).stdout).not.toContain(file_id);
  });

  describe("after every replica has lost its storage", () => {
    let empty: Workerd;
    const backup = () => ({ text: readFileSync(exported, "utf8"), files: partsIn(dir) });

    // The new cluster has the same CLUSTER_ID and bucket, and a longer log.
    beforeAll(async () => {
      empty = await startWorkerd({ ...secrets, ...s3.variables });
      const { events } = createClient({ url: empty.url, token: operator });
      const { applied_index } = JSON.parse(backup().text.split("\n")[0] ?? "");
      for (let nth = 0; nth <= applied_index; nth++) await events.append({ Critical: { N: { nth } } });
    }, 120_000);
    afterAll(() => empty?.close());

    test("the recreated cluster doesn't overwrite the previous backup", async () => {
      const last = backup();
      await expect(job({ TROIKA_URL: empty.url })).rejects.toThrow(/was not replaced.* rename /);
      expect(backup()).toEqual(last);
    });

    test("a previous backup that has no founding.json is set aside exactly once, along with its files", async () => {
      const last = backup();
      expect(Object.keys(last.files).length).toBeGreaterThan(3);
      rmSync(join(dir, "founding.json"), { force: true });
      const { stderr } = await job({ TROIKA_URL: empty.url });
      const [, kept = ""] = /was set aside in (.*?) because/.exec(stderr) ?? [];
      expect(backup().files).toEqual({});
      expect({ text: readFileSync(join(kept, "backup.jsonl"), "utf8"), files: partsIn(kept) }).toEqual(last);
      expect(statSync(kept).mode & 0o077).toBe(0);
      expect((await job({ TROIKA_URL: empty.url })).stderr).not.toContain("set aside");

      // Copy the old export back. It must be set aside again, because the directory's founding.json describes
      // the newer backup, not this export.
      copyFileSync(join(kept, "backup.jsonl"), exported);
      expect((await job({ TROIKA_URL: empty.url })).stderr).toContain(kept);
      expect(partsIn(kept)).toEqual(last.files);
    });

    test("a previous backup without founding.json is set aside even if its log is longer, but a different CLUSTER_ID is an error", async () => {
      const [head = "", ...lines] = backup().text.split("\n");
      const withHead = (fields: object): string =>
        [JSON.stringify({ ...JSON.parse(head), export_id: crypto.randomUUID(), ...fields }), ...lines].join(
          "\n",
        );
      writeFileSync(exported, withHead({ cluster_id: "another" }));
      await expect(job({ TROIKA_URL: empty.url })).rejects.toThrow("was not replaced");

      const longer = withHead({ applied_index: 1e9 });
      writeFileSync(exported, longer);
      const { stderr } = await job({ TROIKA_URL: empty.url });
      const [, kept = ""] = /was set aside in (.*?) because/.exec(stderr) ?? [];
      expect(readFileSync(join(kept, "backup.jsonl"), "utf8")).toBe(longer);
    });
  });
});

/** Tests a real pool with a 20 MB disk, and with very slow downloads. Mounting the disk requires root. */
import { execFileSync, spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, type TestContext, test } from "vitest";
import { newIdentity, seal } from "../../src/client/sealed.ts";
import { bytesIn } from "../../worker-sim/artifacts/file-system.ts";
import { eventually } from "../support/eventually.ts";
import { ownCluster } from "./own-cluster.ts";
import { openPoolHarness, script } from "./pool-harness.ts";

async function open(context: TestContext) {
  const cluster = await ownCluster(context);
  const shop = await openPoolHarness(cluster.url);
  context.onTestFinished(shop.close);
  return { ...shop, name: await shop.circuit() };
}

function smallDisk(context: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), "troika-disk-"));
  const { status } = spawnSync("mount", ["-t", "tmpfs", "-o", "size=20000000", "none", directory]);
  context.onTestFinished(() => {
    if (status === 0) execFileSync("umount", ["--lazy", directory]);
    rmSync(directory, { recursive: true });
  });
  context.skip(status !== 0, "this user may not mount a disk");
  return directory;
}

describe.concurrent("transfers don't starve provers of disk space or slots", () => {
  test.for([
    ["8 MB, and a result of 7 MB", 8e6, 'sleep 0.5; head -c 7000000 /dev/urandom > "$0"'],
    [
      "4 MB, and 13 MB that the prover removes again",
      4e6,
      'trap "rm scratch" EXIT; sleep 0.5; head -c 13000000 /dev/zero > scratch && sleep 0.5 && echo $TROIKA_TASK_ID > "$0"',
    ],
  ] as const)(
    "at most one proof fails on a small disk, with inputs of %s",
    async ([, bytes, prove], context) => {
      const ARTIFACTS_DIR = smallDisk(context);
      const shop = await open(context);
      const file = shop.file("x".repeat(bytes));
      const taskIds: string[] = [];
      while (taskIds.length < 5) taskIds.push(await shop.submit(shop.name, { files: { trace: file } }));
      const pool = await shop.pool({ [shop.name]: script(prove) }, { env: { ARTIFACTS_DIR } });
      const count = (message: string) => pool.log.filter((line) => line.startsWith(message)).length;
      await eventually("all are proved", async () => count("completed") === 5 || count("failed") > 1, 90_000);
      expect(count("failed"), pool.log.join("\n")).toBeLessThanOrEqual(1);
    },
  );

  test.for([
    ["files", 'head -c 8000000 /dev/urandom > "$0"'],
    ["folders", 'mkdir "$0"; head -c 8000000 /dev/urandom > "$0/proof"'],
  ])(
    "two 8 MB result %s that finish at the same time are both sealed and delivered",
    async ([, write], context) => {
      const ARTIFACTS_DIR = smallDisk(context);
      const shop = await open(context);
      const { identity, recipient } = await newIdentity();
      const TROIKA_IDENTITY_FILE = join(ARTIFACTS_DIR, "identity");
      writeFileSync(TROIKA_IDENTITY_FILE, identity, { mode: 0o600 });
      const together = "echo >> ~/written; until [ $(wc -l < ~/written) = 2 ]; do sleep 0.05; done";
      const entry = script(`${write}; ${together}`, { slots: 2 });
      await shop.pool({ [shop.name]: entry }, { env: { ARTIFACTS_DIR, TROIKA_IDENTITY_FILE } });
      const ended = [1, 2].map(async (n) => {
        const body = await seal(shop.name, { input: { n } }, { recipient, result_to: recipient });
        return (await shop.ended(await shop.submit(shop.name, body))).status;
      });
      expect(await Promise.all(ended)).toEqual(["completed", "completed"]);
    },
  );

  test("a result truncated by a full disk doesn't complete the task, even if the script exits with 0", async (context) => {
    const ARTIFACTS_DIR = smallDisk(context);
    const shop = await open(context);
    const entry = { run: ["bash", "-c", 'head -c 30000000 /dev/zero | cat > "$0"; true', "{output}"] };
    const { log } = await shop.pool({ [shop.name]: entry }, { env: { ARTIFACTS_DIR } });
    await shop.submit(shop.name);
    const ended = () => log.find((line) => /^(failed|proved)/.test(line));
    expect(await eventually("the attempt has ended", async () => ended())).toMatch(
      /^failed .*"cause":"machine"/,
    );
  });

  test("all slots recover after another program temporarily fills the disk", async (context) => {
    const ARTIFACTS_DIR = smallDisk(context);
    const shop = await open(context);
    const prove =
      'echo $TROIKA_TASK_ID >> ~/starts; until [ -e ~/$TROIKA_TASK_ID ]; do sleep 0.05; done; head -c 100000 /dev/urandom > "$0"';
    const pool = await shop.pool({ [shop.name]: script(prove, { slots: 2 }) }, { env: { ARTIFACTS_DIR } });
    const [long, short] = [await shop.submit(shop.name), await shop.submit(shop.name)];
    await eventually("both have begun", async () => pool.lines("starts").length === 2);
    const foreign = join(ARTIFACTS_DIR, "foreign");
    expect(() => writeFileSync(foreign, Buffer.alloc(21e6))).toThrow("ENOSPC");
    pool.touch(short);
    await eventually("one has failed", async () => pool.log.some((line) => line.startsWith("failed")));
    rmSync(foreign);
    expect((await shop.client.tasks.wait(short, { timeout_ms: 60_000 })).status).toBe("completed");
    pool.touch(long);
    expect((await shop.ended(long)).status).toBe("completed");
  });

  test("an urgent task's input evicts prefetched inputs", async (context) => {
    const ARTIFACTS_DIR = smallDisk(context);
    const shop = await open(context);
    const prove =
      'echo $TROIKA_TASK_ID >> ~/starts; until rm ~/go; do sleep 0.05; done; echo $TROIKA_TASK_ID > "$0"';
    const pool = await shop.pool({ [shop.name]: script(prove, { slots: 2 }) }, { env: { ARTIFACTS_DIR } });
    const starts = (count: number) =>
      eventually(`${count} have begun`, async () => pool.lines("starts")[count - 1]);
    for (const count of [1, 2]) await Promise.all([shop.submit(shop.name), starts(count)]);
    const files = { trace: shop.file("x".repeat(9e6)) };
    for (const taskId of [await shop.submit(shop.name, { files }), await shop.submit(shop.name, { files })])
      await eventually(
        "it is prefetched",
        async () => (await shop.client.tasks.get(taskId)).waiting?.for === "slot",
      );
    // A task also waits for a slot while its input is still downloading. If a slot became free then, the task
    // would claim it, and could start without yielding to the urgent one.
    await eventually("both inputs are on disk", async () => (await bytesIn(ARTIFACTS_DIR)) >= 18e6);
    const urgent = await shop.submit(shop.name, {
      priority: 100,
      files: { trace: shop.file("y".repeat(15e6)) },
    });
    pool.touch("go");
    expect(await starts(3)).toBe(urgent);
  });

  test("a new task isn't blocked by two extremely slow downloads", async (context) => {
    const shop = await open(context);
    shop.bucket.answer = (_, response) => {
      const timer = setInterval(() => response.write("x"), 3_000);
      return Boolean(response.on("close", () => clearInterval(timer)));
    };
    const crawling = () => shop.submit(shop.name, { files: { trace: shop.file("x".repeat(1e6)) } });
    const [first = ""] = [await crawling(), await crawling()];
    await shop.pool({ [shop.name]: script('echo $TROIKA_TASK_ID > "$0"') });
    await eventually("both downloads have begun", async () => shop.bucket.requests.length === 2);
    const taskId = await shop.submit(shop.name);
    expect((await shop.client.tasks.wait(taskId, { timeout_ms: 60_000 })).status).toBe("completed");
    await eventually("the task says why it waits", async () =>
      JSON.stringify(await shop.client.tasks.get(first)).includes("slower than 10 kB"),
    );
  });
});

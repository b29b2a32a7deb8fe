/**
 * Tests problems that real machines have with GPUs, paths, downloads and provers files, using real pools and
 * a real cluster.
 */
import { spawnSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { closeSync, existsSync, mkdtempSync, openSync, readdirSync, rmSync, writeSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { describe, expect, type TestContext, test } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { openSpool } from "../../worker-sim/pool/delivery/spool.ts";
import { type ProofRequest, runPool } from "../../worker-sim/pool/library.ts";
import { eventually } from "../support/eventually.ts";
import { ownCluster } from "./own-cluster.ts";
import { longRunningScript, openPoolHarness, script } from "./pool-harness.ts";

const UNHARMED = { status: "completed", attempts_spent: 0 };
const hasPython = spawnSync("python3", ["--version"]).status === 0;

async function open(context: TestContext) {
  const cluster = await ownCluster(context);
  const shop = await openPoolHarness(cluster.url);
  context.onTestFinished(shop.close);
  return { ...shop, cluster, name: await shop.circuit() };
}

describe.runIf(process.platform === "linux").concurrent("on a real machine", () => {
  test("a task reports which GPU it is waiting for, and gets it once the other pool's program is idle", async (context) => {
    const shop = await open(context);
    const [other, gpus] = [await shop.circuit(), [`GPU-${randomUUID()}`]];
    const slow = 'echo >> ~/begun; until [ -e ~/finish ]; do sleep 0.05; done; echo a > "$output"; echo {}';
    const first = await shop.pool({ [other]: longRunningScript(":", slow, { gpus }) });
    await shop.submit(other);
    await eventually("the first pool proves", () => first.lines("begun").length > 0);
    await shop.pool({ [shop.name]: script('echo b > "$0"', { gpus }) });
    const taskId = await shop.submit(shop.name);
    await eventually("the task names the GPU", async () =>
      JSON.stringify(await shop.client.tasks.get(taskId)).includes(`waiting for GPU ${gpus[0]}`),
    );
    first.touch("finish");
    expect(await shop.ended(taskId)).toMatchObject(UNHARMED);
  });

  test("a pool warns about GPUs outside CUDA_VISIBLE_DEVICES, and can prove on just the visible ones", async (context) => {
    const shop = await open(context);
    const given = [`GPU-${randomUUID()}`, `GPU-${randomUUID()}`];
    const env = { CUDA_VISIBLE_DEVICES: given.join() };
    const warnings = ({ log }: { log: readonly string[] }) =>
      log.filter((line) => line.includes("CUDA_VISIBLE"));
    const listed = await shop.pool({ [await shop.circuit()]: script(":", { gpus: [0, 1] }) }, { env });
    expect(warnings(listed)).toEqual([expect.stringContaining(`CUDA_VISIBLE_DEVICES=${given}`)]);
    const both = "echo $CUDA_VISIBLE_DEVICES >> ~/gpus; until [ $(wc -l < ~/gpus) = 2 ]; do sleep 0.05; done";
    const pool = await shop.pool(
      { [shop.name]: script(`${both}; echo a > "$0"`, { gpus: "visible" }) },
      { env },
    );
    await Promise.all([1, 2].map(async () => shop.ended(await shop.submit(shop.name))));
    expect([pool.lines("gpus").toSorted(), warnings(pool)]).toEqual([given.toSorted(), []]);
  });

  test.skipIf(!hasPython)(
    "Python's multiprocessing works, and its temporary files are deleted after the attempt",
    async (context) => {
      const shop = await open(context);
      const program = [
        "import multiprocessing, os, sys, tempfile",
        "with multiprocessing.Manager() as manager: shared = manager.list([1])[0]",
        "left = tempfile.mkstemp()[1]",
        'print(left, os.path.realpath(left), sep="\\n", file=open(os.environ["HOME"] + "/left", "w"))',
        'print(shared, file=open(sys.argv[1], "w"))',
      ].join("\n");
      const pool = await shop.pool({ [shop.name]: { run: ["python3", "-c", program, "{output}"] } });
      expect(await shop.ended(await shop.submit(shop.name, { max_attempts: 1 }))).toMatchObject(UNHARMED);
      const [seen = "", real = ""] = pool.lines("left");
      expect(real).toContain(pool.home);
      expect([dirname(dirname(seen)), real].filter(existsSync)).toEqual([]);
    },
  );

  test.for([
    ["once", [1], "completed"],
    ["twice in different bits", [1, 2], "completed"],
    ["twice in the same bit", [1, 1], "failed"],
  ] as const)("handles a download from the store that is corrupted %s", async ([, bits, status], context) => {
    const shop = await open(context);
    const content = `trace ${randomUUID()}`;
    const trace = await shop.client.files.upload(new Blob([content]));
    const flips: number[] = [...bits];
    async function damaging(...request: Parameters<typeof fetch>): Promise<Response> {
      const response = await fetch(...request);
      if (!response.url.endsWith(trace.file_id)) return response;
      const bytes = Buffer.from(await response.arrayBuffer());
      bytes[0] = (bytes[0] ?? 0) ^ (flips.shift() ?? 0);
      return new Response(bytes, response);
    }
    const entry = {
      run: ["sh", "-c", 'cat "$0" > "$1"; (cat "$0"; echo) >> ~/seen', "{file:trace}", "{output}"],
    };
    const pool = await shop.pool({ [shop.name]: entry }, { fetch: damaging });
    const taskId = await shop.submit(shop.name, { files: { trace } });
    const task = await shop.ended(taskId);
    expect([task.status, flips]).toEqual([status, []]);
    if (status === "failed") expect(task.error).toMatch(/^input-gone/);
    else expect([task.attempts_spent, pool.lines("seen")]).toEqual([0, [content]]);
  });

  test("a file name typo in one pool's provers file doesn't fail tasks, but a typo in a task fails that task", async (context) => {
    const shop = await open(context);
    const entry = (name: string) => ({ run: ["cp", `{file:${name}}`, "{output}"] });
    const submit = (name: string, more = {}) =>
      shop.submit(shop.name, { files: { [name]: shop.file() }, ...more });
    await shop.pool({ [shop.name]: entry("trace") }, { env: { LABELS: "file=right" } });
    const wrong = await shop.pool({ [shop.name]: entry("traces") });
    await eventually("both machines take tasks", async () => {
      const { items } = await shop.client.workers.list();
      return items.filter(({ circuits }) => JSON.stringify(circuits).includes(shop.name)).length === 2;
    });
    const tasks = await Promise.all(Array.from({ length: 20 }, () => submit("trace")));
    for (const taskId of tasks) expect(await shop.ended(taskId)).toMatchObject({ status: "completed" });
    expect(wrong.log.find((line) => line.startsWith("failed"))).toMatch(/file traces, .* has only trace\b/);

    const bad = await shop.ended(await submit("tarce", { requires: { file: "right" } }));
    expect([bad.status, bad.error]).toEqual([
      "failed",
      expect.stringMatching(/^invalid-input: .* has only tarce/),
    ]);
  });

  test("a program that exits after every second job doesn't use up attempts", async (context) => {
    const shop = await open(context);
    const prove = 'echo $$ > "$output"; echo {}; n=$((n + 1)); [ $n = 1 ] || { read -r _; exit; }';
    await shop.pool({ [shop.name]: longRunningScript("n=0", prove) });
    for (let task = 0; task < 3; task++)
      expect(await shop.ended(await shop.submit(shop.name))).toMatchObject(UNHARMED);
  });

  test("the complete file is delivered even if a prover function returns before closing it", async (context) => {
    const shop = await open(context);
    const [over, artifactsDir] = [new AbortController(), mkdtempSync(join(tmpdir(), "troika-library-"))];
    const events: string[] = [];
    const log = (message: string) => void events.push(message);
    async function prove({ output = "" }: ProofRequest): Promise<void> {
      const file = openSync(output, "w");
      writeSync(file, "w");
      setTimeout(() => {
        writeSync(file, "hole");
        closeSync(file);
        events.push("closed");
      }, 3_000);
    }
    const circuits = { [shop.name]: prove };
    const running = runPool({
      url: shop.cluster.url,
      circuits,
      artifacts_dir: artifactsDir,
      signal: over.signal,
      log,
    });
    context.onTestFinished(async () => {
      over.abort();
      await running;
      rmSync(artifactsDir, { recursive: true });
    });
    const taskId = await shop.submit(shop.name);
    await shop.ended(taskId);
    expect((await shop.client.files.result(taskId)).file?.bytes).toBe("whole".length);
    expect(events.filter((event) => ["closed", "proved"].includes(event))).toEqual(["closed", "proved"]);
  });

  test("an idle pool keeps running for ten minutes after a restore if it holds a result for an unknown task", async (context) => {
    const backedUp = await ownCluster(context);
    const SPOOL_DIR = mkdtempSync(join(tmpdir(), "troika-spool-"));
    context.onTestFinished(() => rmSync(SPOOL_DIR, { recursive: true }));
    const shop = await open(context);
    const taskId = randomUUID();
    const result = {
      worker_id: "w",
      task_id: taskId,
      lease_id: `${taskId}.1.${"0".repeat(16)}`,
      founding_id: "the old one",
    };
    await openSpool(SPOOL_DIR, [shop.cluster.url], () => {}).put({
      ...result,
      proof: {},
      public_inputs: [],
      duration_ms: 1,
    });

    /** Starts a pool as if `laterMs` had passed, and returns whether it keeps running when idle. */
    async function stays(laterMs: number): Promise<boolean> {
      async function later(...request: Parameters<typeof fetch>): Promise<Response> {
        const response = await fetch(...request);
        if (response.status !== 404) return response;
        const text = await response.text();
        const aged = text.replace(/(?<="import_age_ms":)\d+/, (age) => String(Number(age) + laterMs));
        return new Response(aged, { status: 404, headers: { "content-type": "application/problem+json" } });
      }
      const env = { SPOOL_DIR, IDLE_EXIT_MS: "1000" };
      const { log } = await shop.pool({ [shop.name]: script(":") }, { env, fetch: later });
      const decision = await eventually("the pool is idle", () =>
        log.find((line) => line.startsWith("no work")),
      );
      return String(decision).includes("will keep running");
    }
    expect(await stays(3_600_000)).toBe(true);
    await shop.client.cluster.import(createClient({ url: backedUp.url }).cluster.export());
    expect([await stays(0), await stays(600_000)]).toEqual([true, false]);
    expect(readdirSync(SPOOL_DIR)).toHaveLength(1);
  });
});

/**
 * Part of `npm run trial -- released-pools`. Tests the last release's `job` helpers with the current pool,
 * and the current helpers with the last release's pool.
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { type Client, createClient } from "../../src/client/index.ts";
import { inCheckout } from "../clients/programs.ts";
import { buildProvers, EXTENSIONS, LANGUAGES } from "../clients/provers/build.ts";
import { eventually, ready, startCluster } from "../cluster/harness.ts";
import { killOnExit, removeOnExit } from "../support/children.ts";

const newDirectory = () => removeOnExit(mkdtempSync(join(tmpdir(), "troika-helpers-")));

/** Starts the pool from `checkout` with one circuit per language, and calls `check` for each circuit. */
async function underPool(
  checkout: string,
  commands: Awaited<ReturnType<typeof buildProvers>>,
  argument: string,
  check: (client: Client, circuit: string) => Promise<void>,
): Promise<void> {
  const home = newDirectory();
  const entries = LANGUAGES.map((name) => [name, { run: [...commands[name], argument], job: "{job}" }]);
  const PROVERS_FILE = join(home, "provers.json");
  writeFileSync(PROVERS_FILE, JSON.stringify({ circuits: Object.fromEntries(entries) }));
  const cluster = await startCluster();
  const env = { PATH: process.env.PATH, HOME: home, MASTER_URL: cluster.url, CONCURRENCY: "1", PROVERS_FILE };
  const pool = killOnExit(
    spawn(process.execPath, [join(checkout, "cli/main.ts"), "pool"], {
      env,
      stdio: ["ignore", "ignore", "inherit"],
    }),
  );
  try {
    await ready(cluster);
    const client = createClient({ url: cluster.url });
    const { file_id } = await client.files.upload(Buffer.from("a key"));
    for (const circuit of LANGUAGES)
      await client.circuits.put(circuit, { system: "external", artifacts: { key: { file_id } } });
    await Promise.all(LANGUAGES.map((circuit) => check(client, circuit)));
  } finally {
    pool.kill("SIGKILL");
    await cluster.stop();
  }
}

async function submit({ tasks }: Client, circuit: string, input: object): Promise<string> {
  return (await tasks.submit(circuit, { input: { ...input, nonce: randomUUID() } })).task_id;
}

async function assertEnd(client: Client, circuit: string, input: object, end: RegExp): Promise<void> {
  const task = await client.tasks.wait(await submit(client, circuit, input), { timeout_ms: 200_000 });
  assert.match(`${task.status} ${task.error}`, end);
}

/**
 * Checks that the helpers and the pool are compatible with a release, in both directions.
 *
 * @param release The directory in which the release is checked out.
 */
export async function checkHelpers(release: URL, note: (text: string) => void): Promise<void> {
  const [theirs, ours] = [fileURLToPath(release), inCheckout("")];
  // The examples in the release's READMEs represent the provers that its users have written.
  const source = join(newDirectory(), "released");
  for (const language of LANGUAGES) {
    const readme = readFileSync(join(theirs, "clients", language, "README.md"), "utf8");
    const [, program = ""] = new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\``, "ms").exec(readme) ?? [];
    writeFileSync(source + EXTENSIONS[language], program);
  }
  for (const [helpers, pool, name] of [
    [theirs, ours, "its helpers under this pool"],
    [ours, theirs, "these helpers under its pool"],
  ] as const) {
    const commands = await buildProvers(newDirectory(), join(helpers, "clients"), source);
    await underPool(pool, commands, "{key}", async (client, circuit) => {
      await assertEnd(client, circuit, { block: 1 }, /^completed/);
      await assertEnd(client, circuit, { block: 0 }, /^failed invalid-input/);
      await assertEnd(client, circuit, { block: 2 }, /^completed/);
    });
    note(`ok: the provers of the last release's manual, with ${name}`);
  }

  const commands = await buildProvers(
    newDirectory(),
    inCheckout("clients"),
    inCheckout("test/clients/provers/prover"),
  );
  await underPool(theirs, commands, "serve", async (client, circuit) => {
    await assertEnd(client, circuit, { do: "long" }, /^failed invalid-input/);
    for (const [input, cause] of [
      [{ do: "other-program" }, "transient"],
      [{ do: "child", script: "kill -KILL $$" }, "machine"],
    ] as const) {
      const taskId = await submit(client, circuit, input);
      const failed = async () => (await client.tasks.attempts(taskId)).items.find(({ error }) => error);
      assert.equal((await eventually("an attempt has failed", failed, 200_000)).cause, cause);
      await client.tasks.cancel(taskId);
    }
    await assertEnd(client, circuit, { do: "condition" }, /^completed/);
  });
  note("ok: the last release's pool understands the answers of these helpers");
}

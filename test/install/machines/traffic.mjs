// Runs in the guest. `submit` submits tasks indefinitely and records the accepted ones. `check` waits until
// new tasks are accepted, and then until every recorded task has a proof.
import assert from "node:assert/strict";
import { hash, randomBytes, randomInt } from "node:crypto";
import { appendFileSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

const ACCEPTED = "/disk/accepted";
const PAUSE_MS = Number(process.env.TRAFFIC_PAUSE_MS ?? 1_000);
const PATIENCE_MS = 180_000;

const installed = "/opt/packages/current/lib/node_modules/troika/dist/package/src/client/index.js";
const { createClient } = await import(installed);
/** @param {string} path */
const text = (path) => readFileSync(path, "utf8").trim();
const accepted = () => text(ACCEPTED).split("\n").filter(Boolean);

const clients = new Map();
/** Returns a client for the current addresses, which the operator copies from the installer's output. */
function client() {
  const url = text("/disk/addresses");
  if (!clients.has(url)) clients.set(url, createClient({ url, token: text("/home/person/app/token") }));
  return clients.get(url);
}

/**
 * Submits a `mul` task, and returns its ID, its circuit and a value that its result must contain. `block`
 * does the same for a task with an input file.
 */
async function product() {
  const p = `${randomInt(2 ** 40)}`;
  const { task_id } = await client().tasks.submit("mul", { input: { p, s: "11" } });
  return [task_id, "mul", p];
}

async function block() {
  const bytes = randomBytes(150_000);
  const { file_id } = await client().files.upload(bytes, { retry_for_ms: 15_000 });
  const { task_id } = await client().tasks.submit("blocks", { files: { block: { file_id } } });
  return [task_id, "blocks", hash("sha256", bytes)];
}

async function submit() {
  for (let nth = 0; ; nth++) {
    await (nth % 3 === 0 ? block() : product()).then(
      (record) => appendFileSync(ACCEPTED, `${record.join(" ")}\n`),
      (error) => console.log(`Not accepted: ${error.message}`),
    );
    await sleep(PAUSE_MS);
  }
}

/** @param {string} line */
async function requireProof(line) {
  const [taskId, circuit, expected] = line.split(" ");
  const task = await client().tasks.wait(taskId, { timeout_ms: PATIENCE_MS });
  assert.equal(task.status, "completed", `${line} is ${task.status}: ${task.error}`);
  if (circuit === "mul") {
    assert.notEqual(task.verified, false, line);
    assert((await client().tasks.proof(taskId, { file: "public" })).includes(expected), line);
  } else assert.equal(`${Buffer.from(await client().files.bytes(task.proof.file_id))}`, `${expected}  -\n`);
}

async function check() {
  const [before, deadline] = [accepted().length, Date.now() + PATIENCE_MS];
  /** @param {string} circuit */
  const hasNew = (circuit) => accepted().some((line, at) => at >= before && line.includes(` ${circuit} `));
  for (; !hasNew("mul") || !hasNew("blocks"); await sleep(200))
    assert(Date.now() < deadline, "The cluster accepts no new tasks of both circuits.");
  const lines = accepted();
  const open = lines.values();
  await Promise.all(
    Array.from({ length: 4 }, async () => {
      for (const line of open) await requireProof(line);
    }),
  );
  console.log(`All ${lines.length} accepted tasks have their proofs.`);
}

await (process.argv[2] === "submit" ? submit() : check());

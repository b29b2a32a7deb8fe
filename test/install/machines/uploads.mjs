// Runs in the guest. `send COUNT` uploads files, submits tasks and prints each acknowledgment. `check FILE`
// verifies that everything acknowledged in that output still exists.
import assert from "node:assert/strict";
import { hash, randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";

const installed = "/opt/packages/current/lib/node_modules/troika/dist/package/src/client/index.js";
const { createClient } = await import(installed);
const [url, token] = ["url", "token"].map((name) => readFileSync(`/etc/troika/admin/${name}`, "utf8"));
const client = createClient({ url, token });

async function send() {
  for (let count = 0; count < Number(process.argv[3]); count++) {
    const bytes = randomBytes(300_000);
    const { file_id } = await client.files.upload(bytes);
    console.log(`CONFIRMED file ${file_id} ${hash("sha256", bytes)}.`);
    const { task_id } = await client.tasks.submit("blocks", { files: { block: { file_id } } });
    console.log(`CONFIRMED task ${task_id} -.`);
  }
}

async function check() {
  const lines = [...readFileSync(process.argv[3] ?? "", "utf8").matchAll(/^CONFIRMED (\w+) (\S+) (\S+)\./gm)];
  assert(lines.length > 0);
  for (const [, kind, id, sha256] of lines) {
    if (kind === "file") assert.equal(hash("sha256", await client.files.bytes(id)), sha256);
    else assert.equal((await client.tasks.get(id)).circuit, "blocks");
  }
  console.log(`All ${lines.length} confirmed files and tasks are there.`);
}

await (process.argv[2] === "send" ? Promise.all([send(), send(), send()]) : check());

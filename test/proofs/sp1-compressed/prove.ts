/**
 * `npm run sp1 [-- PROVER ELF]`: the real SP1 proves the guest of examples/sp1 under a pool, and a cluster verifies the proof.
 * Without arguments it builds both programs first, which needs `protoc` and SP1's `cargo prove`.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { startCluster } from "../../../testing/index.ts";
import { PUBLIC_VALUES, TEXT, TEXT_HASH } from "./recorded.ts";

const EXAMPLE = join(import.meta.dirname, "../../../examples/sp1");

const folder = mkdtempSync(join(tmpdir(), "troika-sp1-"));

function built(): readonly string[] {
  const cargo = (crate: string, ...args: readonly string[]) =>
    execFileSync("cargo", args, { cwd: join(EXAMPLE, crate), stdio: "inherit" });
  cargo("guest", "prove", "build", "--output-directory", folder, "--elf-name", "lines.elf");
  cargo("prover", "install", "--locked", "--path", ".", "--root", folder);
  return [join(folder, "bin", "troika-sp1"), join(folder, "lines.elf")];
}

const given = process.argv.slice(2).map((path) => resolve(path));
const [prover, elf] = given.length > 0 ? given : built();
assert(prover !== undefined && elf !== undefined, "give both the prover and the ELF, or neither");
const program_vkey = execFileSync(prover, ["key", elf], { encoding: "utf8" }).trim();

const PROVERS_FILE = join(folder, "provers.json");
writeFileSync(
  PROVERS_FILE,
  JSON.stringify({ circuits: { lines: { run: [prover, "serve", "{elf}"], job: "{job}" } } }),
);
const { client, close } = await startCluster({ pool: { PROVERS_FILE, CIRCUITS: "lines" } });
try {
  const artifacts = { elf: await client.files.upload(elf) };
  await client.circuits.put("lines", { system: "sp1-compressed", program_vkey, artifacts });
  const files = { data: await client.files.upload(Buffer.from(TEXT)) };
  const { task_id } = await client.tasks.submit("lines", {
    input: {},
    expect: { prefix: TEXT_HASH },
    files,
    max_attempts: 1,
  });
  let task = await client.tasks.get(task_id);
  while (task.completed_at === undefined && task.error === undefined)
    task = await client.tasks.get(task_id, { wait: 25 });
  assert.equal(task.status, "completed", task.error);
  assert.equal(task.verified, true);
  assert.equal(task.public_values, PUBLIC_VALUES);
  console.log(
    "SP1 has proved the guest, and the cluster has verified it:",
    (await client.tasks.attempts(task_id)).items,
  );
} finally {
  await close();
  rmSync(folder, { recursive: true, force: true });
}

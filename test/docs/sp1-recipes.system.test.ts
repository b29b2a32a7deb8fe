/** Tests that the SP1 guide's recipes submit no condition that a failed hash has weakened. */
import { spawnSync } from "node:child_process";
import { hash } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";

const guide = readFileSync(new URL("../../docs/sp1.md", import.meta.url), "utf8");
const [single = "", pipeline = ""] = guide.match(/(?<=```sh\n)[^`]*prefix[^`]*/g) ?? [];
const sha256 = (content: string | Buffer): Buffer => hash("sha256", content, "buffer");

test.for([
  ["block.txt", single, sha256("a")],
  ["block-2.txt", pipeline, sha256(Buffer.concat([sha256("first"), sha256("a")]))],
] as const)("the recipe stops if %s is missing", ([name, script, digest]) => {
  const cwd = mkdtempSync(join(tmpdir(), "troika-recipes-"));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  const printed = (): string =>
    spawnSync("sh", ["-c", `troika() { echo "$@"; }\n${script}`], { cwd, encoding: "utf8" }).stdout;
  writeFileSync(join(cwd, "block-1.txt"), "first");
  expect(printed()).not.toContain("prefix");
  writeFileSync(join(cwd, name), "a");
  expect(printed()).toContain(`{"prefix":"0x${digest.toString("hex")}"}`);
});

/**
 * `npm run pack:release -- DIRECTORY`: writes the release archive for each architecture, and their checksums.
 */
import { spawnSync } from "node:child_process";
import { hash } from "node:crypto";
import {
  createWriteStream,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { join, resolve } from "node:path";
import { pipeline } from "node:stream/promises";
import { createGzip } from "node:zlib";
import { VERSION } from "../src/config/version.ts";
import { ROOT } from "./packing.ts";
import {
  ARCHITECTURES,
  type Architecture,
  archiveFiles,
  buildOwnFiles,
  type Files,
} from "./release/contents.ts";
import { tarOf } from "./release/tar.ts";

/**
 * Warns about uncommitted changes in the archived files, because an edited example such as deploy/pool.env
 * might contain a real token. Does nothing outside a Git checkout.
 */
function warnOfUncommitted(own: Files): void {
  const list = (...args: readonly string[]): readonly string[] =>
    spawnSync("git", [...args, "-z", "--", "docs", "deploy", "worker-sim"], {
      cwd: ROOT,
      encoding: "utf8",
    }).stdout?.split("\0") ?? [];
  for (const path of [...list("diff", "--name-only", "HEAD"), ...list("ls-files", "--others")])
    if (own.has(path)) console.error(`warning: the archives contain ${path}, which differs from the commit`);
}

const destination = resolve(process.env.INIT_CWD ?? ".", process.argv[2] ?? ".");
mkdirSync(destination, { recursive: true });
const scratch = mkdtempSync(join(destination, ".troika-release-"));
try {
  const own = await buildOwnFiles(scratch);
  warnOfUncommitted(own);
  const sums = new Map<string, string>();
  for (const architecture of Object.keys(ARCHITECTURES) as Architecture[]) {
    const name = `troika-${VERSION}-linux-${architecture}.tar.gz`;
    const tar = tarOf(archiveFiles(own, architecture, scratch));
    await pipeline(tar, createGzip(), createWriteStream(join(scratch, name)));
    sums.set(name, hash("sha256", readFileSync(join(scratch, name))));
  }
  const text = Array.from(sums, ([name, sum]) => `${sum}  ${name}\n`).join("");
  writeFileSync(join(scratch, "SHA256SUMS"), text);
  for (const name of [...sums.keys(), "SHA256SUMS"]) renameSync(join(scratch, name), join(destination, name));
  process.stdout.write(text);
} finally {
  rmSync(scratch, { recursive: true, force: true });
}

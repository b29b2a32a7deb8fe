/** Tests reading a token from a file, including the quirks of files written by editors and secret stores. */
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import { tokenFile } from "../../worker-sim/pool/connection/token-file.ts";

test("an invalid token file is an error at startup, but later the pool falls back to the last valid token", ({
  onTestFinished,
}) => {
  const directory = mkdtempSync(join(tmpdir(), "troika-token-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const path = join(directory, "token");
  expect(() => tokenFile(path)).toThrow("doesn't exist");
  writeFileSync(path, "Bearer one");
  expect(() => tokenFile(path)).toThrow("one token and nothing else");
  writeFileSync(path, "\uFEFFone\r\n");
  const token = tokenFile(path);
  rmSync(path);
  expect(token()).toBe("one");
  writeFileSync(path, "");
  expect(token()).toBe("one");
  writeFileSync(path, "two");
  expect(token()).toBe("two");
});

test("the error for an unreadable file suggests a fix", ({ onTestFinished }) => {
  const directory = mkdtempSync(join(tmpdir(), "troika-token-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const path = join(directory, "token");
  writeFileSync(path, "one");
  chmodSync(path, 0);
  // Drop privileges, because root can read any file.
  const isRoot = process.geteuid?.() === 0;
  if (isRoot) process.seteuid?.(65_534);
  try {
    expect(() => tokenFile(path)).toThrow(/can't read.*chown/);
  } finally {
    if (isRoot) process.seteuid?.(0);
  }
});

/**
 * Checks that `hosts init` warns if several machines would share a file store that only one of them can
 * reach.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { tokenEntryOf } from "../support/tokens.ts";
import { troika } from "./in-process.ts";

test.each([
  ["http://127.0.0.1:8333/files", ["a.example", "b.example", "c.example"], true],
  ["https://store.example/files", ["a.example", "b.example", "c.example"], false],
  ["http://localhost:8333/files", ["a.example"], false],
  ["http://localhost:8333/files", ["127.0.0.1", "127.0.0.2", "127.0.0.3"], false],
])("S3_URL %s with hosts %j causes a warning: %s", async (S3_URL, machines, warns) => {
  const directory = mkdtempSync(join(tmpdir(), "troika-store-address-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const file = join(directory, "variables.json");
  const TROIKA_TOKENS = JSON.stringify([tokenEntryOf("ops", "operator")]);
  writeFileSync(
    file,
    JSON.stringify({ TROIKA_TOKENS, S3_URL, S3_ACCESS_KEY_ID: "id", S3_SECRET_ACCESS_KEY: "key" }),
  );
  const names = machines.flatMap((host, at) => ["--name", `coordinator-${at + 1}=https://${host}:9443`]);
  const { errors } = await troika("hosts", "init", join(directory, "hosts"), "--variables", file, ...names);
  expect(errors.includes("S3_URL is a loopback address")).toBe(warns);
});

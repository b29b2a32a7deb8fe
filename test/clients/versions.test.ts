import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import manifest from "../../package.json" with { type: "json" };
import { TASK_STATUSES } from "../../src/state-machine/task-status.ts";
import { clientNamesOf } from "../release/client-names.ts";

const ROOT = new URL("../../", import.meta.url);

test.each([
  ["python/pyproject.toml", /^version = "(.+)"/m],
  ["rust/Cargo.toml", /^version = "(.+)"/m],
  ["rust/Cargo.lock", /^name = "troika-client"\nversion = "(.+)"/m],
  ["go/troika.go", /^const Version = "(.+)"/m],
])("the version in clients/%s matches package.json", (file, pattern) => {
  expect(pattern.exec(readFileSync(new URL(`clients/${file}`, ROOT), "utf8"))?.[1]).toBe(manifest.version);
});

test.each([
  ["Python", ["Client.from_env", "Options.after", "Job.output", "NoProof", "serve"], "Channel"],
  ["Rust", ["Client.wait", "Error.Refused", "Job.input", "Job.file", "Request.after", "serve"], "Channel"],
  ["Go", ["Client.Wait", "Request.After", "Job.File", "var.ErrNoProof", "FromEnv", "Serve"], "Client.send"],
])("the recorded API surface lists only the %s client's public names", (language, some, internal) => {
  const names = clientNamesOf(fileURLToPath(ROOT))[`names of the client for ${language}`];
  expect(names).toEqual(expect.arrayContaining(some));
  expect(names).not.toContain(internal);
});

test.each([
  ["python/troika/_status.py", /^ +(\w+): Final = "(.+)"/gm],
  ["rust/src/status.rs", /^pub const (\w+): &str = "(.+)"/gm],
  ["go/troika.go", /^\tStatus(\w+) += "(.+)"/gm],
])("clients/%s has a constant for each status", (file, pattern) => {
  const constants = [...readFileSync(new URL(`clients/${file}`, ROOT), "utf8").matchAll(pattern)];
  const letters = (name = "") => name.toLowerCase().replaceAll(/[-_]/g, "");
  expect(constants.map(([, name, value]) => [letters(name), value])).toEqual(
    [...TASK_STATUSES, "not-found"].map((status) => [letters(status), status]),
  );
});

/** Tests the detection of common mistakes that prevent a program from starting. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { findStartError, startFailureMessage } from "../../../worker-sim/commands/startable.ts";

const directory = mkdtempSync(join(tmpdir(), "troika startable "));
afterAll(() => rmSync(directory, { recursive: true }));

test.each([
  ["#!/bin/sh\n", 0o755, undefined],
  ["#! /bin/sh -e\n", 0o755, undefined],
  ["#!/bin/sh\n", 0o644, "EACCES"],
  ["#!/bin/sh\r\n", 0o755, "it has Windows (CRLF) line endings"],
  ["#!/nowhere/python\n", 0o755, "its interpreter /nowhere/python is missing"],
])("diagnoses the script %j with mode %i, both by path and through PATH", async (text, mode, obstacle) => {
  const name = crypto.randomUUID();
  writeFileSync(join(directory, name), text, { mode });
  expect(await findStartError(join(directory, name), undefined)).toBe(obstacle);
  expect(await findStartError(name, `/nowhere:${directory}`)).toBe(obstacle);
});

test("a missing program and a directory cannot be started", async () => {
  expect([await findStartError("missing", directory), await findStartError(directory, "")]).toEqual([
    "ENOENT",
    "EISDIR",
  ]);
});

test.each([
  ["ENOENT", 'Correct "prove"'],
  ["ETXTBSY", "Wait until"],
  ["ENOMEM", "Check this machine's memory"],
  ["EAGAIN", "limits on processes"],
  ["EMFILE", "open files"],
])("the advice for %s addresses its cause", (code, advice) => {
  expect(startFailureMessage("prover", `spawn ${code}`, "prove")).toContain(advice);
});

/**
 * Tests clusters whose hosts run different versions. Hosts on 0.7.0 don't report their file store or
 * settings, and the missing reports must not cause warnings or errors. Hosts up to 0.8.0 don't report their
 * tokens either, so commands must not claim to have revoked a token on those hosts.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { test } from "vitest";
import { readVariables } from "../../cli/host-settings/settings.ts";
import { readTokens, tokenEntry, writeTokens } from "../../cli/tokens/secrets-file.ts";
import { buildWorker, HOST_WORKER } from "../../cli/worker/build-worker.ts";
import { eventually } from "../cluster/harness.ts";
import { buildForOperator, ONE, Operator, statusAt, THREE, TWO } from "../hosts/operator.ts";
import { commitOf } from "../release/releases.ts";
import { checkOut } from "../support/checkout.ts";
import type { BuiltWorker } from "../support/hosts.ts";
import { startMemoryBucket } from "../support/memory-bucket.ts";

const ALL = [ONE, TWO, THREE];

async function buildRelease(version: string): Promise<BuiltWorker> {
  const { entry } = await checkOut(commitOf(version), () => {});
  const directory = mkdtempSync(join(tmpdir(), "troika-worker-"));
  return {
    directory,
    wasm: await buildWorker(fileURLToPath(new URL(`../${HOST_WORKER}`, entry)), directory),
  };
}

test("an upgraded host works alongside 0.7.0 hosts without false warnings", {
  timeout: 240_000,
}, async (context) => {
  const { expect, onTestFinished } = context;
  const [released, current] = [await buildRelease("0.7.0"), await buildForOperator()];
  const bucket = await startMemoryBucket();
  onTestFinished(() => {
    bucket.close();
    for (const worker of [released, current]) rmSync(worker.directory, { recursive: true });
  });
  const operator = await Operator.found(context, released, ALL);
  await operator.stop(...ALL);
  for (const name of ALL) {
    const file = operator.path(name, "variables.json");
    const variables = readVariables(file);
    const root = { name: "admin", role: "operator", sha256: "a".repeat(64) };
    const own = name === ONE && {
      TROIKA_TOKENS: JSON.stringify([...JSON.parse(variables.TROIKA_TOKENS ?? ""), root]),
    };
    writeFileSync(file, JSON.stringify({ ...variables, ...bucket.variables, ...own }));
  }
  operator.worker = current;
  await operator.start(ONE);
  operator.worker = released;
  await operator.start(TWO, THREE);
  await operator.expectWhole(ALL);
  for (const name of [ONE, TWO])
    expect(await operator.cluster([name], "--check")).not.toMatch(/differ|restart|bucket/);

  await eventually("the new host leads", () => operator.cluster([ONE], "transfer", ONE));
  await operator.stop(THREE);
  operator.lose(THREE, "storage");
  await operator.start(THREE);
  await expect(operator.cluster([TWO], "promote", THREE)).rejects.toThrow("has lost its storage");
  await operator.admit([TWO], THREE);
  await operator.expectWhole(ALL);
});

test("revoking a token reports unchecked 0.8.0 hosts, and a completed revocation survives a rollback", {
  timeout: 240_000,
}, async (context) => {
  const { expect, onTestFinished } = context;
  const [released, current] = [await buildRelease("0.8.0"), await buildForOperator()];
  onTestFinished(() => {
    for (const worker of [released, current]) rmSync(worker.directory, { recursive: true });
  });
  const operator = await Operator.found(context, released, ALL);
  const token = (at: string, ...args: readonly string[]) =>
    operator.run("token", ...args, "--url", operator.url(at));
  async function restart(worker: BuiltWorker, ...names: readonly string[]): Promise<void> {
    await operator.stop(...names);
    operator.worker = worker;
    await operator.start(...names);
    await operator.expectWhole(ALL);
  }
  const file = operator.path(TWO, "variables.json");
  await writeTokens(file, [...readTokens(file), tokenEntry(`admin-${TWO}`, "operator", "leaked")]);
  await restart(current, ONE);
  for (const [at, where] of [
    [ONE, `${TWO} and ${THREE}`],
    [THREE, "the other hosts"],
  ] as const) {
    expect(JSON.parse(await token(at, "--list", "--json")).unchecked_hosts).not.toHaveLength(0);
    await expect(token(at, `admin-${TWO}`, "--revoke")).rejects.toThrow(`Run this on ${where}`);
    await token(at, `stored-${at}`, "submitter");
    await expect(token(at, `stored-${at}`, "--revoke")).rejects.toThrow(`Run this on ${where}`);
  }
  await restart(current, TWO, THREE);
  expect(await statusAt(operator.url(TWO), "leaked")).toBe(200);
  expect(await token(ONE, `admin-${TWO}`, "--revoke")).toContain("is revoked");
  await restart(released, ...ALL);
  expect(await statusAt(operator.url(TWO), "leaked")).toBe(401);
});

/**
 * `cluster --check` passes only if all addresses belong to the same cluster, and that cluster accepts tasks.
 */
import { mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, expect, type TestContext, test, vi } from "vitest";
import { pathsIn } from "../../cli/system/paths.ts";
import { createClient } from "../../src/client/index.ts";
import { verdictOf } from "../../src/dashboard/model/verdict.ts";
import { hangUp, respondWith, respondWithError, scriptedServer } from "../client/scripted-server.ts";
import { eventually, startClusterForTest } from "../cluster/harness.ts";
import { removeOnExit } from "../support/children.ts";
import { tokenEntryOf } from "../support/tokens.ts";
import { troika } from "./in-process.ts";

afterEach(() => vi.unstubAllEnvs());

const single = (context: TestContext, variables: Record<string, string> = {}) =>
  startClusterForTest(context, { variables: { REPLICAS: "1", BENCH: "on", ...variables } });
const check = (...urls: readonly string[]) => troika("cluster", "--check", "--url", urls.join());
const shown = async (...urls: readonly string[]) => (await troika("cluster", "--url", urls.join())).output;

/**
 * Starts a proxy that acts as a second address for the cluster. `reply` can alter the cluster's responses.
 */
async function secondAddress(
  url: string,
  reply: (text: string, path: string) => ReturnType<typeof respondWith>,
): Promise<string> {
  const server = await scriptedServer(async (response) => {
    const path = response.req.url ?? "";
    reply(await (await fetch(url + path)).text(), path)(response);
  });
  return server.url;
}

test("the check fails if the addresses belong to different clusters, even if one cluster rejects the token", async (context) => {
  const TROIKA_TOKENS = JSON.stringify([tokenEntryOf("old", "operator")]);
  const [one, other] = await Promise.all([single(context), single(context, { TROIKA_TOKENS })]);
  for (const token of ["old", "new"]) {
    vi.stubEnv("TROIKA_TOKEN", token);
    await expect(check(one.url, other.url)).rejects.toThrow(/different clusters/);
    await expect(check(other.url, one.url)).rejects.toThrow(new RegExp(`${other.url}.*${one.url}`));
    expect(await shown(one.url, other.url)).toMatch(/^unhealthy/);
  }
  await expect(check(other.url)).rejects.toThrow("from TROIKA_TOKEN");
});

test("the check still works on a host whose settings are gone, and says what it has skipped", async (context) => {
  const TROIKA_TOKENS = JSON.stringify([tokenEntryOf("root", "operator")]);
  const { url } = await single(context, { TROIKA_TOKENS });
  const { admin } = pathsIn(removeOnExit(mkdtempSync(join(tmpdir(), "troika-check-"))));
  mkdirSync(admin, { recursive: true });
  writeFileSync(join(admin, "token"), "root");
  vi.stubEnv("TROIKA_TOKEN_FILE", join(admin, "token"));
  const { output, errors } = await eventually("the check passes", () => check(url));
  expect(output).toMatch(/^healthy/);
  expect(errors).toContain("the public names weren't checked");
});

test("a host that is down or partitioned fails the check, but an older version or different tokens don't", async (context) => {
  const { url } = await single(context);
  const { url: down } = await scriptedServer(hangUp);
  await expect(check(url, down)).rejects.toThrow(down);
  expect(await shown(down, url)).toMatch(/^degraded.*coordinator-1 +leader/is);
  const cutOff = await secondAddress(url, (text) =>
    respondWith(200, JSON.parse(text.replace('"status":"healthy"', '"status":"unhealthy"'))),
  );
  await expect(check(url, cutOff)).rejects.toThrow(cutOff);

  const older = await secondAddress(url, (text) =>
    respondWith(
      200,
      JSON.parse(text, (key, value) => (key === "founding_id" ? undefined : value)),
    ),
  );
  const strict = await secondAddress(url, (text, path) =>
    path.endsWith("/health")
      ? respondWith(200, JSON.parse(text))
      : respondWithError(401, "unauthorized", false),
  );
  const { output } = await check(strict, older, url);
  expect(output).toMatch(/^healthy/);
  expect(output).toContain(`warning: ${strict} rejects this token`);
});

async function expectNamed(url: string, reason: string): Promise<void> {
  expect((await shown(url)).split("\n")[0]).toContain(reason);
  await expect(check(url)).rejects.toThrow(reason);
  const overview = await createClient({ url }).overview();
  expect(verdictOf({ overview, at: 0 }, { failure: undefined, leaderless_ms: 0 })).toMatchObject({
    headline: "New tasks are rejected",
    detail: expect.stringContaining(reason),
  });
}

test.for([
  ["MAX_BACKLOG", "2"],
  ["MAX_BACKLOG_BYTES", "1 MiB"],
  ["STORAGE_MB", "10"],
] as const)("reports that the cluster has reached %s", async ([name, limit], context) => {
  const cluster = await single(context, { MAX_BACKLOG_BYTES: "100000000", [name]: limit });
  const client = createClient({ url: cluster.url });
  await client.circuits.put("large", { system: "external" });
  await check(cluster.url);
  await eventually("a task is refused", async () => {
    const input = { text: crypto.randomUUID().repeat(5_000) };
    const submitted = client.tasks.submit("large", { input }, { retry_for_ms: 0 });
    return submitted.then(
      () => false,
      ({ code }) => code === "overloaded",
    );
  });
  await expectNamed(cluster.url, `(${name})`);
});

test("reports full file storage until space is freed", async (context) => {
  const { url } = await single(context, { MAX_FILES: "2", FILE_STORAGE_MB: "1" });
  const { files } = createClient({ url });
  await files.upload(new Uint8Array(600_000));
  expect((await check(url)).output).toContain(
    "warning: file storage is almost full, so files larger than 400000 bytes are rejected",
  );
  const { file_id } = await files.upload(new Uint8Array(1));
  await expectNamed(url, "MAX_FILES");
  await files.delete(file_id);
  await check(url);
});

test("reports that tasks are rejected after an interrupted import", async (context) => {
  const cluster = await single(context);
  const [head] = (await (await cluster.fetch("/api/v1/cluster/export")).text()).split("\n");
  await cluster.post("/api/v1/cluster/import", `${head}\n`, { "content-type": "application/x-ndjson" });
  const { tasks } = createClient({ url: cluster.url, retry_for_ms: 0 });
  await expect(tasks.submit("noop", { data: "x" })).rejects.toMatchObject({ code: "import-in-progress" });
  await expectNamed(cluster.url, "import");
});

/**
 * Runs one pool process with a token that is stored in the cluster. Each proof finishes during an incident,
 * and must be delivered without being recomputed.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test, vi } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { troika } from "../cli/in-process.ts";
import { ready, startCluster } from "../cluster/harness.ts";
import { ZKVM_WORKER } from "../proofs/registered/fixtures.ts";
import { PROVE_SLOWLY, startFleet } from "../real-fleet/fleet.ts";
import { startLink } from "../real-fleet/link.ts";
import { tokenEntryOf } from "../support/tokens.ts";

const variables = { TROIKA_TOKENS: JSON.stringify([tokenEntryOf("ops", "operator")]) };

test("a pool keeps its proofs through a rotation, a revocation, an outage and a restore", {
  timeout: 240_000,
}, async (context) => {
  const directory = mkdtempSync(join(tmpdir(), "troika-tokens-"));
  let cluster = await startCluster({ variables }, ZKVM_WORKER);
  const front = await startLink(cluster.url);
  context.onTestFinished(async () => {
    vi.unstubAllEnvs();
    front.close();
    await cluster.stop();
    rmSync(directory, { recursive: true });
  });
  await ready(cluster);
  vi.stubEnv("TROIKA_URL", front.url).stubEnv("TROIKA_TOKEN", "ops");
  const token = async (...args: readonly string[]) => (await troika("token", "gpu", ...args)).output;
  const TROIKA_TOKEN_FILE = join(directory, "token");
  writeFileSync(TROIKA_TOKEN_FILE, await token("prover"));
  const fleet = await startFleet({ url: front.url, token: "ops" }, context);
  const machine = (await fleet.machine(PROVE_SLOWLY, { env: { TROIKA_TOKEN_FILE } })).start();

  /**
   * Proves one task during an incident, and returns what the pool logged about its failed delivery.
   *
   * @param incident Called while the pool is proving. It returns the fix, which runs after the delivery has
   *   failed.
   */
  async function proveDuring(incident: () => Promise<() => unknown>): Promise<string> {
    machine.reset();
    const taskId = await fleet.submit();
    await machine.proves();
    const remedy = await incident();
    machine.log = "";
    machine.finish();
    await machine.logs("a completion hasn't been acknowledged");
    const { log } = machine;
    await remedy();
    expect(await fleet.ended(taskId)).toMatchObject({ status: "completed", attempts_spent: 0 });
    expect([machine.starts.length, machine.runs]).toEqual([1, true]);
    return log;
  }

  await proveDuring(async () => {
    const renewed = await token("--rotate", "--overlap", "0");
    return () => writeFileSync(TROIKA_TOKEN_FILE, renewed);
  });
  await proveDuring(async () => {
    await token("--revoke");
    return async () => writeFileSync(TROIKA_TOKEN_FILE, await token("prover"));
  });
  const outage = await proveDuring(async () => {
    const operator = createClient({ url: front.url, token: "ops" });
    const set = (action: "stop" | "start") =>
      Promise.all(["coordinator-1", "coordinator-2"].map((name) => operator.fault(name, action)));
    await set("stop");
    // Restart the cluster to clear the router's token cache, which it can't refill without a quorum.
    await cluster.restart();
    front.target = cluster.url;
    return () => set("start");
  });
  expect(outage).not.toContain("unauthorized");
  const restore = await proveDuring(async () => {
    await troika("export", join(directory, "backup.jsonl"));
    await cluster.stop();
    cluster = await startCluster({ variables }, ZKVM_WORKER);
    await ready(cluster);
    front.target = cluster.url;
    return () => troika("import", join(directory, "backup.jsonl"));
  });
  expect(restore).toContain("unauthorized");
});

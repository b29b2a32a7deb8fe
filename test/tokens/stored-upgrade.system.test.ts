/** Tests `troika token` on a cluster whose upgrade from 0.7.0 to 0.9.0 was never finalized. */
import { expect, onTestFinished, test, vi } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { troika } from "../cli/in-process.ts";
import { BEFORE_STORED_TOKENS } from "../release/releases.ts";
import { REPLICAS } from "../support/cluster-controller.ts";
import { tokenEntryOf } from "../support/tokens.ts";
import { startOlder, switchCode } from "../upgrade/older-replicas.ts";

test("troika token explains how to finalize the upgrade, and works once it is finalized", async () => {
  const TROIKA_TOKENS = JSON.stringify([tokenEntryOf("ops", "operator")]);
  const { url, close } = await startOlder(BEFORE_STORED_TOKENS, { TROIKA_TOKENS }, "0.9.0");
  onTestFinished(async () => {
    vi.unstubAllEnvs();
    await close();
  });
  vi.stubEnv("TROIKA_URL", url).stubEnv("TROIKA_TOKEN", "ops");
  const client = createClient({ url, token: "ops" });
  await client.events.append({ Critical: { Noted: {} } });
  for (const name of REPLICAS) {
    await fetch(`${url}/upgrade/${name}`, { method: "POST" });
    await client.fault(name, "reset");
    await expect.poll(async () => (await client.health(name)).raft.rules).toBeDefined();
  }
  await expect(troika("token", "gpu", "prover")).rejects.toThrow(/Nothing was changed.*cluster finalize/s);
  await expect(troika("token", "ops", "--revoke")).rejects.toThrow(/cluster finalize.*use --file/);
  expect((await troika("token", "--list")).output).toMatch(/^ops .* variable$/m);

  for (const name of REPLICAS) await switchCode(url, client, name);
  await troika("cluster", "finalize");
  const token = (await troika("token", "gpu", "prover")).output.trim();
  expect(await createClient({ url, token }).session()).toMatchObject({ token: "gpu" });
});

/** Tests that a restored server finds old hosts that none of the backup's public names leads to. */
import { cpSync, rmSync } from "node:fs";
import { join } from "node:path";
import { getCACertificates, setDefaultCACertificates } from "node:tls";
import { expect, onTestFinished, test } from "vitest";
import { installHost } from "../../cli/install/host.ts";
import { inviteHost } from "../../cli/install/invite.ts";
import type { InstallOptions } from "../../cli/install/options.ts";
import { readCredentials } from "../../cli/tokens/credentials.ts";
import { createClient } from "../../src/client/index.ts";
import { STEP_MS } from "../support/named-step.ts";
import { freePort } from "../support/ports.ts";
import { captureOutput, type FakeMachine, fakeMachine, sudo } from "./fake-machine.ts";

/** A public name that no host listens on. It simulates a DNS name that has been pointed elsewhere. */
const MOVED = "127.0.0.9";

const install = (machine: FakeMachine, options: InstallOptions) =>
  captureOutput(() => installHost(machine, options));

test("a restored server finds the old server after its name has moved, and a host that joined after the backup", {
  timeout: 3 * STEP_MS,
}, async () => {
  const [first, second, restored] = [fakeMachine(), fakeMachine(), fakeMachine()];
  const authorities = getCACertificates("default");
  onTestFinished(() => setDefaultCACertificates(authorities));
  for (const machine of [first, second, restored]) onTestFinished(() => machine.remove());
  const publicPort = await freePort(1_000);
  const [firstUrl, secondUrl] = [`https://127.0.0.1:${publicPort}`, `https://127.0.0.2:${publicPort}`];
  await install(first, { publicName: [MOVED], publicPort, backupTo: first.disk });

  const restore = { restore: restored.disk, publicName: ["localhost"], publicPort: await freePort(1_000) };
  cpSync(first.disk, restored.disk, { recursive: true });
  // The manual's steps for a surviving host don't copy this file.
  rmSync(join(restored.disk, "founding.json"));
  await expect
    .soft(install(restored, { ...restore, backupTo: restored.disk, dryRun: true }))
    .rejects.toThrow(`still responds at ${firstUrl}`);

  const out = join(second.root, "invitation");
  const invited = { name: "coordinator-2", address: `https://127.0.0.2:${publicPort + 1_000}` };
  await captureOutput(() => inviteHost(first, { invited, out }));
  await install(second, { directory: out });
  // This leaves the second host without a quorum.
  await first.stop("troika.service");

  await install(restored, { ...restore, restore: first.disk });
  await expect.soft(sudo(restored, "cluster", "--check")).rejects.toThrow(`serving at ${secondUrl}.`);
  const { url, token } = readCredentials(restored.paths.admin);
  await expect
    .poll(async () => (await createClient({ url, token }).overview()).warnings, { timeout: STEP_MS })
    .toContainEqual(expect.stringContaining(`serving at ${secondUrl}.`));
});

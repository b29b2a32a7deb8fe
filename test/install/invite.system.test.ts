/** joining.system.test.ts tests how hosts accept their invitations. */
import { join } from "node:path";
import { getCACertificates, setDefaultCACertificates } from "node:tls";
import { expect, onTestFinished, test } from "vitest";
import { installHost } from "../../cli/install/host.ts";
import { inviteHost } from "../../cli/install/invite.ts";
import { readTokens } from "../../cli/tokens/secrets-file.ts";
import { freePort } from "../support/ports.ts";
import { captureOutput, contentsOf, fakeMachine } from "./fake-machine.ts";

test("an invitation includes the first server's admin token, but not its backup job's", async () => {
  const [server, authorities] = [fakeMachine(), getCACertificates("default")];
  onTestFinished(() => setDefaultCACertificates(authorities));
  onTestFinished(() => server.remove());
  const publicPort = await freePort(1_000);
  const options = { publicName: ["127.0.0.1"], publicPort, backupTo: server.disk };
  await captureOutput(() => installHost(server, options));
  const out = join(server.root, "invitation");
  const invited = { name: "coordinator-2", address: `https://127.0.0.2:${publicPort + 1_000}` };
  await captureOutput(() => inviteHost(server, { invited, out }));
  const invitation = Object.values(contentsOf(out)).join();
  const tokens = readTokens(server.paths.variables);
  expect(Object.fromEntries(tokens.map(({ name, sha256 }) => [name, invitation.includes(sha256)]))).toEqual({
    admin: true,
    "nightly-backup": false,
  });
});

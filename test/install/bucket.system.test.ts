/** Tests changes to an installed server's bucket settings, with a real host and buckets that check the key's ID. */
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createServer, getCACertificates, setDefaultCACertificates } from "node:tls";
import { expect, onTestFinished, test } from "vitest";
import { installHost } from "../../cli/install/host.ts";
import type { InstallOptions } from "../../cli/install/options.ts";
import { makeCertificate } from "../../cli/local-cluster/certificate.ts";
import { readCredentials } from "../../cli/tokens/credentials.ts";
import { createClient } from "../../src/client/index.ts";
import { startMemoryBucket } from "../support/memory-bucket.ts";
import { STEP_MS } from "../support/named-step.ts";
import { freePort } from "../support/ports.ts";
import { captureOutput, fakeMachine, sudo } from "./fake-machine.ts";

async function startBucket() {
  const bucket = await startMemoryBucket();
  onTestFinished(() => bucket.close());
  bucket.disturb = (method, _, response) => {
    const [, id] = /Credential=(\w+)/.exec(response.req.headers.authorization ?? "") ?? [];
    if (id === "test" || (id === "reader" && method === "GET")) return false;
    response.writeHead(403).end("<Code>AccessDenied</Code>");
    return true;
  };
  return bucket;
}

test("the installer tests new bucket settings before it restarts the host", {
  timeout: 4 * STEP_MS,
}, async () => {
  const [server, first, second] = [fakeMachine(), await startBucket(), await startBucket()];
  const authorities = getCACertificates("default");
  onTestFinished(() => server.remove().finally(() => setDefaultCACertificates(authorities)));
  const install = (options: InstallOptions = {}) => captureOutput(() => installHost(server, options));
  const restarts = () => server.visible.filter((line) => line === "systemctl restart troika.service").length;
  function edit(changes: object): void {
    const path = server.paths.variables;
    writeFileSync(path, JSON.stringify({ ...JSON.parse(readFileSync(path, "utf8")), ...changes }));
  }

  const variables = join(server.root, "bucket.json");
  const options = { publicName: ["localhost"], publicPort: await freePort(1_000), variables };
  writeFileSync(variables, JSON.stringify({ ...first.variables, S3_ACCESS_KEY_ID: "typo" }));
  await expect.soft(install({ ...options, dryRun: true })).rejects.toThrow("403 AccessDenied");
  writeFileSync(variables, JSON.stringify(first.variables));
  expect(await install({ ...options, backupTo: server.disk })).not.toContain("warning");
  const { url, token } = readCredentials(server.paths.admin);
  await sudo(server, "circuits", "add", "blocks", "--external");
  const client = createClient({ url, token });
  const file = await client.files.upload(new Uint8Array([1, 2, 3]));
  await client.tasks.submit("blocks", { input: {}, files: { file } });
  await server.run("systemctl", "restart", "troika-backup.service");

  for (const id of ["typo", "reader"]) {
    edit({ S3_ACCESS_KEY_ID: id });
    await expect.soft(install({ force: true })).rejects.toThrow("403 AccessDenied");
  }
  edit({ ...first.variables, S3_URL: `http://127.0.0.1:${await freePort()}/bucket` });
  await expect.soft(install()).rejects.toThrow("add --force");
  expect.soft(await install({ force: true, dryRun: true })).toMatch(/warning: .*ECONNREFUSED/);
  const { key, certificate } = await makeCertificate(Date.now());
  const [privateStore, port] = [createServer({ key, cert: certificate }), await freePort()];
  onTestFinished(() => void privateStore.close());
  await once(privateStore.listen(port, "127.0.0.1"), "listening");
  const privateBucket = { S3_URL: `https://127.0.0.1:${port}/bucket` };
  edit(privateBucket);
  await expect.soft(install({ dryRun: true })).rejects.toThrow(/certificate.*add --force/);
  expect.soft(restarts()).toBe(1);

  edit({ ...first.variables, S3_SECRET_ACCESS_KEY: "rotated" });
  expect(await install({ dryRun: true })).not.toContain("warning");

  // Follow the manual's recipe for changing buckets.
  edit(second.variables);
  expect(await install()).toMatch(/warning: the new bucket contains no files/);
  await sudo(server, "import", server.disk, "--files-only");
  const stored = (bucket: typeof first) => [...bucket.objects].filter(([key]) => !key.includes("probe"));
  expect(stored(second)).toEqual(stored(first));
  expect(stored(second)).toHaveLength(1);

  // An outage doesn't block a restart with the same settings, even if the host is stopped.
  second.close();
  await server.stop("troika.service");
  expect(await install({ dryRun: true })).not.toContain("warning");
  edit({ S3_SECRET_ACCESS_KEY: "rotated" });
  await expect(install()).rejects.toThrow("add --force");

  // If the host already uses the store, its service may know the private CA, through SSL_CERT_FILE.
  edit(privateBucket);
  await install({ force: true });
  edit({ S3_SECRET_ACCESS_KEY: "newer" });
  expect(await install({ dryRun: true })).toMatch(/warning: .*couldn't be tested .*certificate/);
});

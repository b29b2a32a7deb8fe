/**
 * Tests the certificates that `troika start --https` creates. The client test suite checks that each client
 * accepts them.
 */
import { X509Certificate } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { ensureCertificate, makeCertificate } from "../../cli/local-cluster/certificate.ts";
import { createIdentity } from "../../cli/system/x509.ts";

const DAY_MS = 86_400_000;

test("a certificate from an earlier release is reused to sign the server certificate until it expires", async () => {
  const directory = mkdtempSync(join(tmpdir(), "troika-tls-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const now = Date.now();
  const old = await makeCertificate(now - 300 * DAY_MS);
  writeFileSync(join(directory, "key.pem"), old.key);
  writeFileSync(join(directory, "certificate.pem"), old.certificate);
  async function trustedAt(time: number): Promise<string> {
    const { certificate, certificateFile } = await ensureCertificate(directory, time);
    const [server, trusted] = [new X509Certificate(certificate), readFileSync(certificateFile, "utf8")];
    expect([
      server.ca,
      server.checkHost("localhost"),
      server.verify(new X509Certificate(trusted).publicKey),
    ]).toEqual([false, "localhost", true]);
    // The certificate must stay the same across restarts, or users would have to accept the browser's
    // security warning again.
    expect((await ensureCertificate(directory, time)).certificate).toBe(certificate);
    return trusted;
  }
  expect(await trustedAt(now)).toBe(old.certificate);
  expect(await trustedAt(now + 60 * DAY_MS)).not.toBe(old.certificate);
});

test("a server certificate that doesn't cover host.docker.internal is replaced, under the same CA", async () => {
  const directory = mkdtempSync(join(tmpdir(), "troika-tls-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const now = Date.now();
  const issuer = await makeCertificate(now);
  const old = await createIdentity({
    name: "troika start",
    hostnames: ["localhost"],
    days: 365,
    now,
    issuer,
  });
  writeFileSync(join(directory, "key.pem"), issuer.key);
  writeFileSync(join(directory, "certificate.pem"), issuer.certificate);
  writeFileSync(join(directory, "server-key.pem"), old.key);
  writeFileSync(join(directory, "server.pem"), old.certificate);
  const { certificate, authority } = await ensureCertificate(directory, now);
  expect(new X509Certificate(certificate).checkHost("host.docker.internal")).toBe("host.docker.internal");
  expect(authority).toBe(issuer.certificate);
});

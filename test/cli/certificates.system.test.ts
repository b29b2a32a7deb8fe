/** Verifies host certificates with OpenSSL, including those issued by a CA that OpenSSL created. */
import { execFileSync, spawnSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { copyFileSync, mkdtempSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { ensureCa, issueCertificate } from "../../cli/hosts/certificates.ts";

test.for([
  ["a new authority", undefined, "ip", "fd00::1"],
  ["the authority of an earlier release", "ec -pkeyopt ec_paramgen_curve:P-256", "ip", "10.0.0.1"],
  ["an operator's authority with RSA", "rsa:2048", "hostname", "one.example.com"],
] as const)("%s issues certificates", async ([, key, kind, hostname], { skip }) => {
  skip(spawnSync("openssl", ["version"]).status !== 0, "openssl is not installed");
  const cwd = mkdtempSync(join(tmpdir(), "troika-authority-"));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  const openssl = (line: string) =>
    execFileSync("openssl", line.split(" "), { cwd, encoding: "utf8", stdio: "pipe" });
  if (key === undefined) await ensureCa(cwd, "a_b");
  else
    openssl(
      `req -x509 -newkey ${key} -nodes -keyout ca.key -out ca.pem -subj /CN=Troika -addext keyUsage=critical,keyCertSign,cRLSign`,
    );
  copyFileSync(join(cwd, "ca.pem"), join(cwd, "trusted.pem"));
  await ensureCa(cwd, "a_b");
  const host = { replica: "coordinator-1", hostname };
  await issueCertificate(cwd, cwd, host);
  for (const purpose of ["sslserver", "sslclient"])
    expect(
      openssl(
        `verify -x509_strict -purpose ${purpose} -verify_${kind} ${hostname} -CAfile trusted.pem host.pem`,
      ),
    ).toContain("OK");
  const forLoopback = new X509Certificate(readFileSync(join(cwd, "host.pem"))).checkIP("127.0.0.1");
  expect(forLoopback !== undefined).toBe(kind === "hostname");
  expect(statSync(join(cwd, "host.key")).mode & 0o777).toBe(0o600);
  copyFileSync(join(cwd, "host.key"), join(cwd, "ca.key"));
  await expect(issueCertificate(cwd, cwd, host)).rejects.toThrow("ca.key must be its private key");
});

test("a CA that was created while the clock was ahead is reissued with the same key", async () => {
  const directory = mkdtempSync(join(tmpdir(), "troika-authority-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const read = () => new X509Certificate(readFileSync(join(directory, "ca.pem")));
  vi.useFakeTimers({ toFake: ["Date"], now: Date.now() + 30 * 86_400_000 });
  await ensureCa(directory, "a").finally(() => vi.useRealTimers());
  const early = read();
  expect(early.validFromDate.getTime()).toBeGreaterThan(Date.now());
  await ensureCa(directory, "a");
  expect(read().validFromDate.getTime()).toBeLessThanOrEqual(Date.now());
  expect([read().subject, read().publicKey.equals(early.publicKey)]).toEqual([early.subject, true]);
});

/** Tests how the installers read a service's CA settings. The `production` story covers real systemd. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { getCACertificates } from "node:tls";
import { afterAll, expect, test } from "vitest";
import { configuredCAs } from "../../cli/install/service-cas.ts";
import { makeCertificate } from "../../cli/local-cluster/certificate.ts";
import { pathsIn } from "../../cli/system/paths.ts";
import { readCertificates } from "../../cli/tokens/credentials.ts";

const root = mkdtempSync(join(tmpdir(), "troika cas-"));
const path = join(root, "ca.pem");
writeFileSync(path, (await makeCertificate(Date.now())).certificate);
const [renamed, variables] = [join(root, "corporate.pem"), join(root, "environment")];
writeFileSync(renamed, readCertificates(path));
writeFileSync(variables, `NODE_EXTRA_CA_CERTS="${path}"`);
mkdirSync(pathsIn(root).units, { recursive: true });
writeFileSync(join(pathsIn(root).units, "handwritten"), "[Service]");
afterAll(() => rmSync(root, { recursive: true }));

const [system, extra] = [getCACertificates("system"), [readCertificates(path)]];
const settings = { NODE_EXTRA_CA_CERTS: path };

function read({ inherited = "LANG=C", own = "", files = "", authority = "", ...service }) {
  const output: Record<string, string> = {
    "--property=Environment": own,
    "--property=EnvironmentFiles": files,
  };
  const run = async (...words: string[]) => output[words[3] ?? ""] ?? inherited;
  return configuredCAs(
    { root, run },
    { unit: "pool", directory: "/etc/troika/pool", ...service },
    { authority: authority || undefined },
  );
}

test.each([
  ["systemd's environment", { inherited: "LANG=C\nNODE_USE_SYSTEM_CA=1" }, system],
  ["its NODE_OPTIONS", { own: 'A=1 "NODE_OPTIONS=--no-warnings --use-openssl-ca"' }, system],
  ["its unit", { own: `A=1 "NODE_EXTRA_CA_CERTS=${path}"` }, extra],
  [
    "a drop-in's file",
    { files: `${root}/missing (ignore_errors=yes)\n${variables} (ignore_errors=no)` },
    extra,
  ],
  ["a file next to its credentials", { settings: { NODE_EXTRA_CA_CERTS: renamed }, directory: root }, extra],
  ["its settings file", { settings }, extra],
])("a service trusts the CAs configured in %s", async (_, given, expected) => {
  expect(await read(given)).toEqual(expected);
});

test("a service trusts the system's CAs if Node was built to use them, as some distributions do", async () => {
  const config = { target_defaults: { defines: ["NODE_OPENSSL_CERT_STORE"] } };
  const run = async () => "";
  const service = { unit: "pool", directory: "/etc/troika/pool" };
  expect(await configuredCAs({ root, run }, service, { authority: undefined }, config)).toEqual(system);
});

test.each([
  ["they are in a unit that will be replaced", { unit: "handwritten", own: `"NODE_EXTRA_CA_CERTS=${path}"` }],
  ["their file has no certificates", { settings: { NODE_EXTRA_CA_CERTS: variables } }],
  ["none are configured", {}],
  [
    "its unit overrides systemd's setting",
    { inherited: "NODE_USE_SYSTEM_CA=1", own: "NODE_USE_SYSTEM_CA=0" },
  ],
  ["the new credentials have their own", { settings, authority: "another CA" }],
  ["they belong to the old credentials", { settings, directory: root }],
])("a service has no additional CAs if %s", async (_, given) => {
  expect(await read(given)).toEqual([]);
});

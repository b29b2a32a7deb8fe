/** Tests what `cluster --check` reports about a public name, using stub servers with real certificates. */
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { getCACertificates, setDefaultCACertificates } from "node:tls";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { judgeName, probePublicNames } from "../../cli/install/public-check.ts";
import { createIdentity, type Identity } from "../../cli/system/x509.ts";

const directory = mkdtempSync(join(tmpdir(), "troika-public-"));
afterAll(() => rmSync(directory, { recursive: true }));

function createCa(name: string, ...issuer: readonly string[]): Identity {
  const flags = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -config /dev/null -subj /CN=${name} -keyout ${name}.key -out ${name}.pem -addext basicConstraints=critical,CA:true`;
  execFileSync("openssl", [...flags.split(" "), ...issuer], { cwd: directory, stdio: "pipe" });
  const read = (type: string) => readFileSync(join(directory, `${name}.${type}`), "utf8");
  return { key: read("key"), certificate: read("pem") };
}

const root = createCa("root");
const authorities = getCACertificates("default");
beforeAll(() => setDefaultCACertificates([root.certificate]));
afterAll(() => setDefaultCACertificates(authorities));
const issuer = createCa("intermediate", "-CA", "root.pem", "-CAkey", "root.key");
const issue = (name: string, now = Date.now()) =>
  createIdentity({ name, hostnames: [name], days: 9, issuer, now });
const chained = (leaf: Identity) => ({ ...leaf, certificate: `${leaf.certificate}\n${issuer.certificate}` });
const health = (id: string, role = "leader") =>
  JSON.stringify({ host: "coordinator-2", raft: { role, founding_id: id } });
const leaf = await issue("127.0.0.1");
const good = chained(leaf);

test.for([
  ["a working host", good, 200, health("own"), '"host":"coordinator-2"'],
  ["a certificate without its chain", leaf, 200, health("own"), "contains the full chain"],
  ["a certificate for another name", chained(await issue("127.0.0.2")), 200, health("own"), "doesn't cover"],
  ["an expired certificate", chained(await issue("127.0.0.1", 1e12)), 200, health("own"), "has expired"],
  ["another cluster", good, 200, health("old"), "a different cluster"],
  ["a host that hasn't joined", good, 503, health("own", "blank"), "doesn't lead to a host"],
  ["a host that is cut off", good, 503, health("own"), "isn't healthy"],
  ["another web server", good, 200, "<html>", "doesn't lead to a host"],
] as const)(
  "a name that leads to %s is reported, and receives no token",
  async ([, identity, status, body, expected]) => {
    const requests: string[][] = [];
    const server = createServer(
      { key: identity.key, cert: identity.certificate },
      ({ headers }, response) => {
        requests.push(Object.keys(headers).sort());
        response.writeHead(status).end(body);
      },
    );
    await once(server.listen(0, "127.0.0.1"), "listening");
    onTestFinished(() => server.close().closeAllConnections());
    const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const names = { public: url, public_names: ["127.0.0.1"], peers: {} };
    const settings = { v: 1 as const, replica: "coordinator-1", cluster_id: "own", keys: {}, ...names };
    const found = (await probePublicNames(settings)).map((probed) => judgeName(probed, "own"));
    expect(JSON.stringify(found)).toContain(expected);
    expect(requests).toEqual([["connection", "host"]]);
  },
);

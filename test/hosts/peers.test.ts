/** The address for other hosts: strangers are refused, and a host can speak only for its own replica. */
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { createServer, request } from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { ensureAuthority, issueCertificate } from "../../cli/hosts/certificates.ts";
import { KEY_HEADER, SENDER_HEADER } from "../../src/protocol/remote-replica.ts";
import type { ReplicaCalls, ReplicaStreams } from "../../src/protocol/rpc.ts";
import { VERSIONS } from "../../src/protocol/versions.ts";
import type { PeerCalls } from "../../src/replica/peers/calls.ts";
import { type Host, type Hosts, startHosts } from "../support/hosts.ts";

const [ONE, TWO, THREE] = ["coordinator-1", "coordinator-2", "coordinator-3"];

let cluster: Hosts;
let scratch: string;
beforeAll(async () => {
  cluster = await startHosts();
  scratch = await mkdtemp(join(tmpdir(), "troika-stranger-"));
});
afterAll(async () => {
  await cluster.close();
  await rm(scratch, { recursive: true, force: true });
});

function host(name = ""): Host {
  const found = cluster.hosts.get(name);
  if (found === undefined) throw new Error(`there is no ${name}`);
  return found;
}

/** What coordinator-3's host answers to a request with these headers. */
async function ask(
  path: string,
  body: unknown,
  headers: Readonly<Record<string, string>>,
  certificates?: string,
): Promise<{ readonly status: number | undefined; readonly text: string }> {
  const { directory, settings } = host(THREE);
  const own = certificates === undefined ? undefined : (name: string) => readFile(join(certificates, name));
  const options = {
    method: "POST",
    headers,
    ca: await readFile(join(directory, "tls", "ca.pem")),
    ...(own === undefined ? {} : { cert: await own("host.pem"), key: await own("host.key") }),
  };
  return new Promise((resolve, reject) => {
    const asked = request(new URL(path, settings.peers[THREE ?? ""]), options, (response) => {
      text(response).then((answer) => resolve({ status: response.statusCode, text: answer }), reject);
    });
    asked.on("error", reject);
    asked.end(JSON.stringify(body));
  });
}

const certificatesOf = (name = "") => join(host(name).directory, "tls");
const keyOf = (one = "", other = "") => host(one).settings.keys[other] ?? "";
/** As the host of coordinator-2 identifies itself. */
const asTwo = () => ({ [SENDER_HEADER]: TWO ?? "", [KEY_HEADER]: keyOf(TWO, THREE) });

describe("the address for other hosts refuses", () => {
  test("a caller without a certificate", async () => {
    await expect(ask("/peer/hello", {}, asTwo())).rejects.toThrow();
  });

  test("a certificate of another authority", async () => {
    await ensureAuthority(scratch, "another");
    await issueCertificate(scratch, join(scratch, "tls"), { replica: TWO ?? "", hostname: "127.0.0.1" });
    await expect(ask("/peer/hello", {}, asTwo(), join(scratch, "tls"))).rejects.toThrow();
  });

  test("a host without its key, or with the name of another host", async () => {
    const own = certificatesOf(TWO);
    const { [KEY_HEADER]: key } = asTwo();
    for (const headers of [{}, { [SENDER_HEADER]: TWO ?? "" }, { ...asTwo(), [SENDER_HEADER]: ONE ?? "" }])
      expect((await ask("/peer/hello", {}, headers, own)).status).toBe(403);
    const asThree = { [SENDER_HEADER]: THREE ?? "", [KEY_HEADER]: key ?? "" };
    expect((await ask("/peer/hello", {}, asThree, own)).status).toBe(403);
  });

  test("messages between replicas on the way that tells no sender", async () => {
    expect((await ask("/ask/peer/hello", {}, asTwo(), certificatesOf(TWO))).status).toBe(404);
  });
});

describe("a vote request", () => {
  const identities = new Map<string, string>();
  let founding_id: string;
  beforeAll(async () => {
    const { text: hello } = await ask("/peer/hello", {}, asTwo(), certificatesOf(TWO));
    const { founding } = JSON.parse(hello);
    founding_id = founding.founding_id;
    for (const { name, incarnation } of founding.members) identities.set(name, `${name}.${incarnation}`);
  });

  /** Both as the header of the call and as the message in it name their sender. */
  function voteRequest(caller: string | undefined, candidate: string | undefined): object {
    const [from, to] = [identities.get(caller ?? ""), identities.get(THREE ?? "")];
    const lastLog = { term: 1_000, index: 99 };
    const message = { type: "vote-request", term: 1_000, to, lastLog, transfer: true };
    const messages = [{ ...message, from: identities.get(candidate ?? "") }];
    return {
      v: VERSIONS.messages.newest,
      cluster_id: "hosts",
      founding_id,
      from,
      to,
      answer: "response",
      messages,
    };
  }

  test.each([
    [ONE, ONE],
    [TWO, ONE],
  ])("of the host of coordinator-2 is refused if its sender is %s, and its candidate %s", async (...from) => {
    const { text: answer } = await ask("/peer", voteRequest(...from), asTwo(), certificatesOf(TWO));
    expect(JSON.parse(answer)).toMatchObject({
      type: "mismatch",
      detail: "the host of coordinator-2 may not send messages on behalf of another replica",
    });
  });

  test("of the host of coordinator-2 is granted for its own replica", async () => {
    const { text: answer } = await ask("/peer", voteRequest(TWO, TWO), asTwo(), certificatesOf(TWO));
    expect(JSON.parse(answer)).toMatchObject({ messages: [{ type: "vote-response", granted: true }] });
  });
});

/** All that routers and replicas ask of a replica. */
const INNER = {
  ...{ "/peer": true, "/peer/checkpoint": true, "/peer/ephemeral": true, "/peer/found": true },
  ...{ "/peer/hello": true, "/peer/member": true, "/peer/read-index": true, "/peer/rouse": true },
  ...{ "/peer/transfer": true, "/checkpoint": true, "/ephemeral": true, "/events": true, "/export": true },
  ...{ "/fault": true, "/heartbeat": true, "/import": true, "/membership": true, "/observe": true },
  ...{ "/operations": true, "/proposals": true, "/propose": true, "/pull": true, "/read": true },
} satisfies Record<keyof (ReplicaCalls & ReplicaStreams & PeerCalls), true>;

test("the public address leads to none of this, also with the right key", async () => {
  const inner = Object.keys(INNER);
  // Clients may write events at the same path.
  const own = inner.filter((path) => path !== "/events");
  for (const path of [...own, ...inner.map((path) => `/ask${path}`), "/hints"]) {
    for (const prefix of ["", `/replicas/${THREE}`]) {
      const url = `${host(THREE).url}${prefix}${path}`;
      const { status } = await fetch(url, { method: "POST", headers: asTwo(), body: "{}" });
      expect(status, url).toBe(404);
    }
  }
});

test("a host calls only the replica that the address belongs to: no other one gets its key", async () => {
  const { directory, settings } = host(THREE);
  const { hostname, port } = new URL(settings.peers[THREE ?? ""] ?? "");
  await host(THREE).kill();
  /** Listens there with a certificate of this cluster, until a request arrives or, if that counts, a handshake fails. */
  const visited = async (certificates: string, countsFailures: boolean): Promise<string> => {
    const pem = (name: string) => readFile(join(certificates, name));
    const identity = { key: await pem("host.key"), cert: await pem("host.pem"), ca: await pem("ca.pem") };
    const server = createServer({ ...identity, requestCert: true });
    try {
      return await new Promise((resolve, reject) => {
        server.on("request", ({ headers }) => resolve(`called with the key ${headers[KEY_HEADER]}`));
        if (countsFailures) server.on("tlsClientError", () => resolve("refused"));
        server.on("error", reject);
        server.listen(Number(port), hostname);
      });
    } finally {
      server.closeAllConnections();
      server.close();
    }
  };
  expect(await visited(certificatesOf(TWO), true)).toBe("refused");
  // On a busy machine, a caller may also end a handshake because it takes too long.
  expect(await visited(join(directory, "tls"), false)).toMatch(/^called with the key [0-9a-f]{64}$/);
});

/**
 * Tests authentication on the peer port: outsiders are rejected, and a host can send messages only on behalf
 * of its own replica.
 */
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { createServer, request } from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { ensureCa, issueCertificate } from "../../cli/hosts/certificates.ts";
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

/**
 * Sends a request to coordinator-3's peer port, optionally with the client certificate in the `certificates`
 * directory.
 */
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
      text(response).then((reply) => resolve({ status: response.statusCode, text: reply }), reject);
    });
    asked.on("error", reject);
    asked.end(JSON.stringify(body));
  });
}

const certificatesOf = (name = "") => join(host(name).directory, "tls");
const keyOf = (one = "", other = "") => host(one).settings.keys[other] ?? "";
/** Returns the headers with which coordinator-2's host authenticates. */
const asTwo = () => ({ [SENDER_HEADER]: TWO ?? "", [KEY_HEADER]: keyOf(TWO, THREE) });

describe("the peer port", () => {
  test("rejects a caller without a certificate", async () => {
    await expect(ask("/peer/hello", {}, asTwo())).rejects.toThrow();
  });

  test("rejects a certificate from a different CA", async () => {
    await ensureCa(scratch, "another");
    await issueCertificate(scratch, join(scratch, "tls"), { replica: TWO ?? "", hostname: "127.0.0.1" });
    await expect(ask("/peer/hello", {}, asTwo(), join(scratch, "tls"))).rejects.toThrow();
  });

  test("rejects a host that omits its peer key or claims to be another host", async () => {
    const own = certificatesOf(TWO);
    const { [KEY_HEADER]: key } = asTwo();
    for (const headers of [{}, { [SENDER_HEADER]: TWO ?? "" }, { ...asTwo(), [SENDER_HEADER]: ONE ?? "" }])
      expect((await ask("/peer/hello", {}, headers, own)).status).toBe(403);
    const asThree = { [SENDER_HEADER]: THREE ?? "", [KEY_HEADER]: key ?? "" };
    expect((await ask("/peer/hello", {}, asThree, own)).status).toBe(403);
  });

  test("rejects replica-to-replica messages on the /ask route, which doesn't identify the sender", async () => {
    expect((await ask("/ask/peer/hello", {}, asTwo(), certificatesOf(TWO))).status).toBe(404);
  });
});

describe("a vote request from coordinator-2's host", () => {
  const identities = new Map<string, string>();
  let foundingId: string;
  beforeAll(async () => {
    const { text: hello } = await ask("/peer/hello", {}, asTwo(), certificatesOf(TWO));
    const { founding } = JSON.parse(hello);
    foundingId = founding.founding_id;
    for (const { name, incarnation } of founding.members) identities.set(name, `${name}.${incarnation}`);
  });

  /**
   * Builds a vote request. `caller` is the sender in the envelope, and `candidate` is the sender in the Raft
   * message.
   */
  function voteRequest(caller: string | undefined, candidate: string | undefined): object {
    const [from, to] = [identities.get(caller ?? ""), identities.get(THREE ?? "")];
    const lastLog = { term: 1_000, index: 99 };
    const message = { type: "vote-request", term: 1_000, to, lastLog, transfer: true };
    const messages = [{ ...message, from: identities.get(candidate ?? "") }];
    return {
      v: VERSIONS.messages.newest,
      cluster_id: "hosts",
      founding_id: foundingId,
      from,
      to,
      messages,
    };
  }

  test.each([
    [ONE, ONE],
    [TWO, ONE],
  ])("is rejected if the sender is %s and the candidate is %s", async (...from) => {
    const { text: response } = await ask("/peer", voteRequest(...from), asTwo(), certificatesOf(TWO));
    expect(JSON.parse(response)).toMatchObject({
      type: "mismatch",
      detail: "the host of coordinator-2 may not send messages on behalf of another replica",
    });
  });

  test("is granted if the host's own replica is both sender and candidate", async () => {
    const { text: response } = await ask("/peer", voteRequest(TWO, TWO), asTwo(), certificatesOf(TWO));
    expect(JSON.parse(response)).toMatchObject({ messages: [{ type: "vote-response", granted: true }] });
  });
});

/** Every internal path that routers and replicas call on a replica. */
const INNER = {
  ...{ "/peer": true, "/peer/checkpoint": true, "/peer/ephemeral": true, "/peer/found": true },
  ...{ "/peer/hello": true, "/peer/member": true, "/peer/read-index": true, "/peer/rouse": true },
  ...{ "/peer/transfer": true, "/checkpoint": true, "/ephemeral": true, "/events": true, "/export": true },
  ...{ "/fault": true, "/heartbeat": true, "/import": true, "/membership": true, "/observe": true },
  ...{ "/operations": true, "/proposals": true, "/propose": true, "/pull": true, "/read": true },
} satisfies Record<keyof (ReplicaCalls & ReplicaStreams & PeerCalls), true>;

test("the public port exposes no internal route, even with a valid peer key", async () => {
  const inner = Object.keys(INNER);
  // Skip /events, which is also a public route.
  const own = inner.filter((path) => path !== "/events");
  for (const path of [...own, ...inner.map((path) => `/ask${path}`), "/hints"]) {
    for (const prefix of ["", `/replicas/${THREE}`]) {
      const url = `${host(THREE).url}${prefix}${path}`;
      const { status } = await fetch(url, { method: "POST", headers: asTwo(), body: "{}" });
      expect(status, url).toBe(404);
    }
  }
});

test("a host sends its peer key only to a server that presents the expected replica's certificate", async () => {
  const { directory, settings } = host(THREE);
  const { hostname, port } = new URL(settings.peers[THREE ?? ""] ?? "");
  await host(THREE).kill();
  /**
   * Listens at coordinator-3's address with the given certificate. Resolves on the first request or, if
   * `countsFailures` is set, on the first failed handshake.
   */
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
  // Ignore failed handshakes here, because on a busy machine they can simply time out.
  expect(await visited(join(directory, "tls"), false)).toMatch(/^called with the key [0-9a-f]{64}$/);
});

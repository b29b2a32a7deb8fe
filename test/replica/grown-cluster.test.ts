/**
 * Tests a race in which a single-server cluster grows and elects a new leader while the first host's router
 * is still handling a request.
 */
import { expect, onTestFinished, test } from "vitest";
import { applied, fakeGroup } from "../router/fake-group.ts";
import { sendRequest } from "../router/send-request.ts";
import { Group } from "./harness.ts";

/**
 * Registers an external circuit through a router that believes its host is the only replica, and returns the
 * proposal that the router sends.
 */
async function proposalOf(store: Record<string, string>) {
  const fake = fakeGroup();
  fake.behave("coordinator-1", ({ path }) =>
    path === "/read"
      ? { type: "answer", applied_index: 1, result: {}, sole_member: "coordinator-1" }
      : { ...applied(2), outcome: { type: "circuit-put", created: true } },
  );
  const host = {
    REPLICAS: "1",
    HOST_REPLICA: "coordinator-1",
    PEERS: "coordinator-1=https://127.0.0.1:9443",
    ...store,
  };
  const request = { method: "PUT", body: '{"system":"external"}' };
  expect(await sendRequest(fake, "/api/v1/circuits/stark", request, host)).toMatchObject({ status: 201 });
  return fake.calls.at(-1)?.body as object;
}

test("a new leader rejects a circuit whose results would be stored on the first host's disk", async () => {
  const forDisk = await proposalOf({ DISK_STORE: "http://127.0.0.1:1#secret" });
  const keys = { S3_ACCESS_KEY_ID: "a", S3_SECRET_ACCESS_KEY: "b" };
  const forBucket = await proposalOf({ S3_URL: "http://127.0.0.1:1/b", ...keys });
  const group = await Group.founded({ onHosts: true });
  onTestFinished(() => group.release());
  const propose = (proposal: object) => group.time.outcome(group.call(group.leader, "/propose", proposal));
  expect(await propose(forDisk)).toMatchObject({ detail: expect.stringContaining("no S3_URL") });
  // A matching `disk_host` isn't enough, because a replacement for the first host has the same name but a
  // different disk.
  expect(await propose({ ...forDisk, disk_host: group.leader })).toMatchObject({
    detail: expect.stringContaining("no S3_URL"),
  });
  expect(await propose(forBucket)).toMatchObject({ outcome: { type: "circuit-put", created: true } });
});

/** Tests the check of cached proofs against replicas that can't show them. */
import { expect, test } from "vitest";
import { risc0Fixture } from "../proofs/registered/fixtures.ts";
import { applied, fakeGroup, NAMES } from "./fake-group.ts";
import { sendRequest } from "./send-request.ts";

interface Call {
  readonly query?: { readonly type: string };
  readonly command?: { readonly task: { readonly task_id: string; readonly content_hash: string } };
}

const definition = { system: "risc0", image_id: risc0Fixture("3.1").image_id };

/** Submits the same task twice, and returns the distinct content hashes that were proposed. */
async function proposedHashes(cachedProofs: object[] | undefined): Promise<Set<string>> {
  const hashes = new Set<string>();
  const fake = fakeGroup(NAMES[0]);
  for (const name of NAMES) {
    fake.observed(name, { term: 1, leader: NAMES[0], leads: name === NAMES[0], ready: name === NAMES[0] });
    fake.behave(name, ({ body }) => {
      const { query, command } = body as Call;
      if (query?.type === "circuit")
        return { type: "answer", result: { name: "guest", vk_hash: "", definition } };
      if (command === undefined) return { type: "answer", result: cachedProofs };
      const { task_id, content_hash } = command.task;
      hashes.add(content_hash);
      return { ...applied(1), outcome: { type: "submitted", task_id, cached: false, status: "pending" } };
    });
  }
  const submit = () =>
    sendRequest(fake, "/api/v1/tasks/guest", { method: "POST", body: '{"input":{"n":1}}' });
  expect([(await submit()).status, (await submit()).status]).toEqual([202, 202]);
  return hashes;
}

test("a replica of 0.15.0 accepts the task, but can't match it with any other", async () => {
  const usual = await proposedHashes([]);
  expect(usual.size).toBe(1);
  expect(new Set([...usual, ...(await proposedHashes(undefined))]).size).toBe(3);
});

/**
 * Identifiers from paths and headers end up in commands, and from there in the responses that every replica
 * stores. The router must therefore reject overlong or malformed identifiers before calling a replica.
 */
import { expect, test, vi } from "vitest";
import { fakeGroup } from "./fake-group.ts";
import { sendRequest } from "./send-request.ts";

const TASK = "0193a5b0-7d2c-7000-8000-0123456789ab";
const CONTROLS = "%01".repeat(5_000);
const LONG = "a".repeat(5_000);

const lease = { worker_id: "w", error_code: "e", proof: {}, public_inputs: [] };
const note = { type: "note", payload: 1 };

const asPath = [CONTROLS, LONG, `${TASK}.${"1".repeat(5_000)}`, `${TASK}.1.${"0".repeat(5_000)}`, "t.1"];

test.each(["complete", "fail", "release"])(
  "/leases/{id}/%s returns 404 for an overlong or malformed ID, without calling a replica",
  async (end) => {
    const fake = fakeGroup();
    for (const id of asPath) {
      const { status, body } = await sendRequest(fake, `/api/v1/leases/${id}/${end}`, {
        method: "POST",
        body: JSON.stringify(lease),
      });
      expect([id.slice(0, 50), status, body.code]).toEqual([id.slice(0, 50), 404, "lease-unknown"]);
      expect(JSON.stringify(body.detail).length).toBeLessThan(200);
    }
    expect(fake.calls).toEqual([]);
  },
);

test.each([
  ["POST", "/api/v1/workers/ID/pull", { boot_id: "b" }, {}],
  ["POST", "/api/v1/workers/ID/heartbeat", { boot_id: "b", leases: [] }, {}],
  ["POST", "/api/v1/workers/ID/drain", {}, {}],
  ["DELETE", "/api/v1/workers/ID", undefined, {}],
  ["POST", "/api/v1/tasks/ID/cancel", {}, {}],
  ["POST", "/api/v1/tasks/ID/retry", {}, {}],
  ["PUT", "/api/v1/operations/ID", note, {}],
  ["POST", "/api/v1/cluster/members/ID/promote", {}, {}],
  ["DELETE", "/api/v1/cluster/members/ID", undefined, {}],
  ["POST", "/events", { event: { Critical: { Note: {} } } }, { "idempotency-key": LONG }],
  ["POST", "/api/v1/tasks/merkle", { leaves: ["01"] }, { "idempotency-key": LONG }],
  ["POST", "/api/v1/tasks/batch", { items: [{}] }, { "idempotency-key": LONG }],
  ["PUT", "/api/v1/operations/o", { ...note, timestamp: `2027-01-31T12:00:00.${"0".repeat(5_000)}Z` }, {}],
] as const)(
  "the router rejects %s %s with a 5,000-character identifier",
  async (method, path, body, headers) => {
    const fake = fakeGroup();
    for (const id of [CONTROLS, LONG]) {
      const init = { method, headers, ...(body === undefined ? {} : { body: JSON.stringify(body) }) };
      const { status } = await sendRequest(fake, path.replace("ID", id), init);
      expect([400, 404]).toContain(status);
    }
    expect(fake.calls).toEqual([]);
  },
);

test("the request log omits the secret part of a lease ID", async () => {
  const lines: string[] = [];
  vi.spyOn(console, "log").mockImplementation((line: string) => void lines.push(line));
  const path = "/api/v1/leases/0190b0a0-0000-7000-8000-000000000000.2.0123456789abcdef/release";
  await sendRequest(fakeGroup(), path, { method: "POST", body: "[]" });
  vi.restoreAllMocks();
  expect(lines).toEqual([expect.stringContaining("/leases/0190b0a0-0000-7000-8000-000000000000.2/release")]);
});

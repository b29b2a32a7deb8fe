/**
 * Tests proof verification in the router. Any token can request a verification, so those requests must not
 * delay provers' completions.
 */
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { proofChecks } from "../../src/router/util/concurrency-limiter.ts";
import { applied, fakeGroup, timed } from "./fake-group.ts";
import { sendRequest } from "./send-request.ts";

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date"] });
});
afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

function* endless(): Generator<undefined, never> {
  for (;;) yield;
}

const TASK = "0193a5b0-7d2c-7000-8000-0123456789ab";

it("a busy POST /api/v1/proofs/verify doesn't delay lease completions", async () => {
  const fake = fakeGroup("coordinator-1");
  const lease = {
    task_id: TASK,
    circuit: "merkle",
    public_inputs: ["1"],
    worker_id: "w",
    status: "assigned",
  };
  const outcome = { type: "attempt-ended", task_id: TASK, status: "pending" };
  fake.behave("coordinator-1", ({ path }) =>
    path === "/read" ? { type: "answer", applied_index: 1, result: lease } : { ...applied(2), outcome },
  );
  const busy = proofChecks.run(endless(), Date.now() + 10_000);
  const post = (path: string, body: object) =>
    timed(sendRequest(fake, path, { method: "POST", body: JSON.stringify(body) }));
  const proof = { proof: {}, public_inputs: ["1"] };

  const check = await post("/api/v1/proofs/verify", { circuit: "merkle", ...proof });
  expect([check.result.status, check.result.body.code]).toEqual([503, "overloaded"]);
  const completion = await post(`/api/v1/leases/${TASK}.1/complete`, { worker_id: "w", ...proof });
  expect([completion.result.status, completion.result.body.code]).toEqual([422, "proof-invalid"]);
  expect(completion.ms).toBeLessThan(1_000);
  await vi.advanceTimersByTimeAsync(10_000);
  expect(await busy).toEqual({ type: "too-busy" });
});

it("never reports a negative verification time if the clock jumps back, so that exports stay valid", async () => {
  const fake = fakeGroup("coordinator-1");
  const lease = { task_id: TASK, circuit: "noop", public_inputs: ["1"], worker_id: "w", status: "assigned" };
  const completed = { type: "completed", task_id: TASK, duplicate: false, accepted_late: false, leases: [] };
  fake.behave("coordinator-1", ({ path }) =>
    path === "/read"
      ? { type: "answer", applied_index: 1, result: lease }
      : { ...applied(2), outcome: completed },
  );
  let now = Date.now();
  vi.spyOn(Date, "now").mockImplementation(() => now--);
  const body = JSON.stringify({ worker_id: "w", proof: {}, public_inputs: ["1"] });
  const path = `/api/v1/leases/${TASK}.1/complete`;
  const { status } = await sendRequest(fake, path, { method: "POST", body }, { BENCH: "on" });
  expect(status).toBe(200);
  expect(fake.calls.at(-1)?.body).toMatchObject({ command: { type: "complete-lease", verified_ms: 0 } });
});

import { expect, test } from "vitest";
import { createClient } from "../../src/client/index.ts";

const operation = { type: "payment", payload: 1 };
const replying = (state: string) => async () =>
  Response.json({ operation_id: "o", state, committed: state === "COMMITTED" });

const put = (state: string, options = {}) =>
  createClient({ url: "http://localhost", fetch: replying(state), retry_for_ms: 0 }).operations.put(
    "o",
    operation,
    options,
  );

test.each(["PENDING", "REPLICATED"])("put throws if its operation is still %s", async (state) => {
  await expect(put(state)).rejects.toMatchObject({
    code: "commit-outcome-unknown",
    retryable: true,
    message: expect.stringContaining(`o is still ${state}`),
  });
});

test.each([
  ["PENDING", { wait: 0 }],
  ["COMMITTED", {}],
])("put resolves to %s with the options %j", async (state, options) => {
  expect(await put(state, options)).toMatchObject({ state });
});

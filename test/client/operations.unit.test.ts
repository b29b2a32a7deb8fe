import { expect, test, vi } from "vitest";
import { createClient } from "../../src/client/index.ts";

const operation = { type: "payment", payload: 1 };
const replying = (state: string) => async () =>
  Response.json({ operation_id: "o", state, committed: state === "COMMITTED" });

test.each([
  ["PENDING", {}, 1],
  ["REPLICATED", {}, 1],
  ["PENDING", { wait: 0 }, 0],
  ["COMMITTED", {}, 0],
])("put resolves to %s with the options %j, after %i warnings", async (state, options, count) => {
  const onWarning = vi.fn(() => expect.unreachable());
  const client = createClient({
    url: "http://localhost",
    fetch: replying(state),
    onWarning,
    retry_for_ms: 0,
  });
  expect(await client.operations.put("o", operation, options)).toMatchObject({ state });
  expect(onWarning.mock.calls).toEqual(Array(count).fill([expect.stringContaining(`o is still ${state}`)]));
});

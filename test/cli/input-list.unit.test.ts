import { expect, test } from "vitest";
import { whyNotStored } from "../../cli/circuits/input-list.ts";
import { createClient } from "../../src/client/index.ts";

test("a list of more than 256 inputs is dropped with a warning", async () => {
  const client = createClient({ url: "http://localhost", fetch: async () => Response.json({}) });
  const inputs = Array.from({ length: 257 }, (_, n) => ({ name: `points[${n}].x`, count: 1 }));
  expect(await whyNotStored(inputs, client)).toMatch(/there are 257, .* limit is 256/);
  expect(await whyNotStored(inputs.slice(1), client)).toBeUndefined();
});

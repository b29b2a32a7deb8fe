import { expect, test } from "vitest";
import { createClient } from "../../src/client/index.ts";

const url = "http://localhost";
const fetch = () => expect.unreachable();
const circular: Record<string, unknown> = {};
circular.input = circular;

test.each([
  ["a circular body", { url, fetch }, circular, /serialized as JSON/],
  ["a token of two lines", { url, fetch, token: "secret\nsecret" }, {}, /^(?!.*secret).*token contains/],
  ["an address without a scheme", { url: "troika:8080" }, {}, /must start with http/],
])("%s is reported as an invalid request, and isn't retried", async (_, options, body, message) => {
  await expect(createClient(options).tasks.submit("mul", body)).rejects.toMatchObject({
    code: "invalid-request",
    retryable: false,
    message: expect.stringMatching(message),
  });
});

test("a task is serialized like JSON.stringify, with BigInts as decimal strings", async () => {
  const sent: unknown[] = [];
  const { tasks } = createClient({
    url,
    async fetch(_, request) {
      sent.push(request?.body);
      return Response.json({ items: [] });
    },
  });
  const input = {
    buffer: Buffer.of(1, 2),
    typed: [Uint8Array.of(3), Float64Array.of(0.5), new BigInt64Array()],
    own: [Object.assign(Uint8Array.of(4), { toJSON: () => "0x04" }), new Date(0)],
  };
  const items = [{ circuit: "block", input }];
  await tasks.submit("block", { input });
  await tasks.batch(items);
  await tasks.submit("block", { input: { n: 2n ** 64n } });
  expect(sent).toEqual([
    JSON.stringify({ input }),
    JSON.stringify({ items }),
    '{"input":{"n":"18446744073709551616"}}',
  ]);
});

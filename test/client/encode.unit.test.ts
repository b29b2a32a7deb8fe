import { expect, test } from "vitest";
import { createClient } from "../../src/client/index.ts";

const url = "http://localhost";
const fetch = () => expect.unreachable();
const circular: Record<string, unknown> = {};
circular.input = circular;

test.each([
  ["a circular body", { url, fetch }, circular, /cannot be written as JSON/],
  [
    "a token of two lines",
    { url, fetch, token: "secret\nsecret" },
    {},
    /^(?!.*secret).*header authorization/,
  ],
  ["an address without a scheme", { url: "troika:8080" }, {}, /does not begin with http/],
])("%s is an error of the caller, and is not retried", async (_, options, body, message) => {
  await expect(createClient(options).tasks.submit("mul", body)).rejects.toMatchObject({
    code: "invalid-request",
    retryable: false,
    message: expect.stringMatching(message),
  });
});

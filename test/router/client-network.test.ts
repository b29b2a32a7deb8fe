import { expect, test } from "vitest";
import { clientNetwork } from "../../src/router/middleware/rate-limit.ts";

test.each([
  ["203.0.113.7", "203.0.113.7"],
  ["2001:db8:1:2:a:b:c:d", "2001:db8:1:2"],
  ["2001:db8::7", "2001:db8:0:0"],
  ["2001:db8:1:2::", "2001:db8:1:2"],
  ["2001::5:a:b:c:d", "2001:0:0:5"],
])("%s shares the rate limit of the network %s", (address, network) => {
  const request = new Request("http://localhost", { headers: { "cf-connecting-ip": address } });
  expect(clientNetwork(request)).toBe(network);
});

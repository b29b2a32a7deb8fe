/**
 * Tests which replica responses confirm that a router's token cache is current, in cases that the other token
 * tests don't reach.
 */
import { expect, test } from "vitest";
import type { Leadership } from "../../src/protocol/rpc.ts";
import { TokenCache } from "../../src/router/cluster-client/token-cache.ts";

const OLD = ["r1.a", "r2.a", "r3.a"];
const NEW = ["r1.a", "r2.a", "r3.b"];
const nameOf = (id: string) => id.slice(0, 2);

function respond(id: string, voters: readonly string[], more: Partial<Leadership> = {}): Leadership {
  const tokens = { founding_id: "f", index: 7, logged: 7, id, voters };
  return {
    name: nameOf(id),
    term: 1,
    leads: false,
    ready: false,
    members_index: 1,
    voters: [...new Set(voters.map(nameOf))],
    tokens,
    ...more,
  };
}

function confirms(...responses: readonly Leadership[]): boolean {
  const [copy, now] = [new TokenCache(), Date.now()];
  copy.load({ founding_id: "f", index: 7, records: [] });
  for (const one of responses) copy.heard(one, now);
  return copy.isConfirmedSince(now);
}

test("a quorum of voters confirms the token cache, and a learner doesn't count", () => {
  expect(confirms(respond("r2.a", OLD), respond("r3.a", OLD))).toBe(true);
  expect(confirms(respond("r2.a", OLD), respond("r4.a", OLD))).toBe(false);
});

test("a replaced replica that boots from its old disk doesn't count toward the quorum", () => {
  const lagging = [respond("r2.a", NEW, { members_index: 2 }), respond("r2.a", [...OLD, "r3.b"])];
  for (const one of lagging) {
    expect(confirms(respond("r3.a", OLD), one)).toBe(false);
    expect(confirms(one, respond("r3.a", OLD))).toBe(false);
  }
});

/**
 * Tests the first things that a new client needs: the redirect to the dashboard, and the session that
 * describes its token.
 */
import { createHash } from "node:crypto";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { VERSION } from "../../src/config/version.ts";
import { type RouterOptions, route } from "../../src/router/router.ts";
import { fakeGroup, NAMES } from "./fake-group.ts";
import { sendRequest } from "./send-request.ts";

beforeEach(() => void vi.spyOn(console, "log").mockImplementation(() => undefined));
afterEach(() => void vi.restoreAllMocks());

const ROLES = ["submitter", "prover", "viewer", "operator"];
const TROIKA_TOKENS = JSON.stringify(
  ROLES.map((role) => ({
    name: `a-${role}`,
    role,
    sha256: createHash("sha256").update(role).digest("hex"),
  })),
);

async function session(env: RouterOptions["env"], headers: Record<string, string> = {}): Promise<unknown> {
  const fake = fakeGroup();
  for (const name of NAMES) fake.observed(name, { term: 1, voters: NAMES });
  const { status, body } = await sendRequest(fake, "/api/v1/session", { headers }, env);
  const { request_id, ...rest } = body;
  expect([status, typeof request_id]).toEqual([200, "string"]);
  return rest;
}

test.each(ROLES)("the session reports the token's name and its %s role", async (role) => {
  const shown = await session({ TROIKA_TOKENS }, { authorization: `Bearer ${role}` });
  expect(shown).toEqual({ token: `a-${role}`, role, faults: false, version: VERSION });
});

test("if no tokens are configured, the session omits the role and still reports whether fault injection is enabled", async () => {
  expect(await session({ FAULTS: "on" })).toEqual({
    token: "-",
    faults: true,
    version: VERSION,
  });
});

test.each([
  ["/", "/dashboard"],
  ["/replicas/coordinator-2", "/replicas/coordinator-2/dashboard"],
  ["/replicas/coordinator-2/", "/replicas/coordinator-2/dashboard"],
])("a browser is redirected from %s to %s", async (path, dashboard) => {
  const url = new URL(path, "http://localhost");
  const fake = fakeGroup();
  fake.observed("coordinator-2", {});
  const get = (accept: string) =>
    route(new Request(url, { headers: { accept } }), {
      env: {},
      pages: { viewer: "", dashboard: {} },
      transport: () => fake.group.transport,
    });
  const page = await get("text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8");
  expect(page.status).toBe(302);
  expect(new URL(page.headers.get("location") ?? "", url).pathname).toBe(dashboard);
  for (const accept of ["*/*", "application/json"]) {
    const service = await get(accept);
    expect([service.status, await service.json()]).toEqual([
      200,
      expect.objectContaining({ service: "troika" }),
    ]);
  }
});

test.each(["constructor", "toString", "page.html", "__proto__"])(
  "/dashboard/%s returns 404",
  async (file) => {
    const { status, body } = await sendRequest(fakeGroup(), `/dashboard/${file}`);
    expect([status, body.code]).toEqual([404, "not-found"]);
  },
);

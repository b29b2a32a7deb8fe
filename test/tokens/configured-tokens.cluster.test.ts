/**
 * Tests hosts whose TROIKA_TOKENS differ, in virtual time. host-tokens.system.test.ts plays out the same
 * incidents on real hosts.
 */
import { afterEach, beforeEach, expect, test } from "vitest";
import { NAMES } from "../replica/harness.ts";
import { tokenEntryOf } from "../support/tokens.ts";
import { hashOf, Site } from "./site.ts";

const [ONE, TWO, THREE] = NAMES;
const SHARED = [tokenEntryOf("root", "operator"), tokenEntryOf("ci", "submitter")];
const LEAKED = { ...tokenEntryOf("leaked", "submitter"), name: "app" };

let site: Site;
beforeEach(async () => {
  // The first host's router has a new secret for `app`, while the other hosts still have the leaked one.
  site = await Site.start(1, { TROIKA_TOKENS: JSON.stringify([...SHARED, LEAKED]) });
  site.isSelfHosted = true;
  site.variable = [...SHARED, LEAKED];
  expect(await statusOf("leaked")).toBe(200);
  site.variable = [...SHARED, tokenEntryOf("app", "submitter")];
});
afterEach(() => site.group.release());

const manage = (request: string, body?: object) => site.ask(ONE, "root", request, body);
const statusOf = async (secret: string) => (await site.ask(TWO, secret, "GET /api/v1/tasks")).status;

async function stopThird(): Promise<void> {
  site.switchOff(THREE);
  await site.group.time.pass(10_000);
}

test("the list includes the secrets that only other hosts have", async () => {
  const { items } = (await manage("GET /api/v1/tokens")).body;
  expect(items).toContainEqual(expect.objectContaining({ name: "app", hosts: [ONE] }));
  expect(items).toContainEqual(expect.objectContaining({ name: "app", hosts: [TWO, THREE] }));
});

test("a revocation covers the secrets that only other hosts have", async () => {
  expect(await manage("DELETE /api/v1/tokens/app")).toMatchObject({
    status: 200,
    body: { may_survive_on: [] },
  });
  await site.group.time.pass(40_000);
  expect(await statusOf("leaked")).toBe(401);
});

test("a revocation reports the stopped host on which a secret may survive", async () => {
  await stopThird();
  expect((await manage("DELETE /api/v1/tokens/app")).body.may_survive_on).toMatchObject([{ host: THREE }]);
});

test("an overlap is rejected while a host that may have dropped the secret is down", async () => {
  const rotate = () => manage("PUT /api/v1/tokens/ci", { sha256: hashOf("new"), overlap_ms: 60_000 });
  await stopThird();
  expect((await rotate()).body).toMatchObject({ code: "token-conflict" });
  site.switchOn(THREE);
  await site.group.time.pass(10_000);
  expect((await rotate()).status).toBe(200);
});

/** Tests `troika token` on three real hosts, without copying any token file between them. */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { readCredentials } from "../../cli/tokens/credentials.ts";
import { buildForOperator, ONE, Operator, THREE, TWO } from "../hosts/operator.ts";
import type { BuiltWorker } from "../support/hosts.ts";

const ALL = [ONE, TWO, THREE];
const PATIENT = { timeout: 40_000 };
let worker: BuiltWorker;
beforeAll(async () => {
  worker = await buildForOperator();
});
afterAll(() => rmSync(worker.directory, { recursive: true }));

test("a token that is revoked while a host is off is not accepted when that host boots", async (context) => {
  const operator = await Operator.found(context, worker, ALL);
  const token = (at: string, ...args: readonly string[]) =>
    operator.run("token", ...args, "--url", operator.url(at));
  async function create(at: string, name: string): Promise<string> {
    await token(at, name, "submitter", "--out", join(operator.root, name));
    const { url, token: secret } = readCredentials(join(operator.root, name));
    expect(url.split(",").toSorted()).toEqual(
      operator
        .url(...ALL)
        .split(",")
        .toSorted(),
    );
    return secret;
  }
  async function status(at: string, secret: string, query = ""): Promise<number> {
    const headers = { authorization: `Bearer ${secret}` };
    return (await fetch(`${operator.url(at)}/api/v1/tasks${query}`, { headers })).status;
  }
  // Create the tokens through different hosts, as two separate operators might.
  const [leaked, kept] = [await create(ONE, "leaked"), await create(TWO, "kept")];
  for (const name of ALL)
    for (const secret of [leaked, kept]) await expect.poll(() => status(name, secret), PATIENT).toBe(200);

  await operator.stop(THREE);
  await token(ONE, "leaked", "--revoke");
  await operator.stop(ONE, TWO);
  await operator.start(THREE);
  const alone = [status(THREE, leaked), status(THREE, leaked, "?consistency=stale"), status(THREE, kept)];
  expect(await Promise.all(alone)).toEqual([503, 503, 503]);

  await operator.start(ONE, TWO);
  const seen = new Set<number>();
  await expect.poll(async () => seen.add(await status(THREE, leaked)).has(401), PATIENT).toBe(true);
  expect(seen).not.toContain(200);
  await expect.poll(() => status(THREE, kept), PATIENT).toBe(200);
});

/**
 * `npm run trial -- released-tokens` gives a released router a token file written by the current
 * `troika token`. The router must reject tokens whose permissions it doesn't understand, and accept the rest.
 * It requires Git history, or a checkout of the release as its argument.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import type { Route } from "../../src/router/route.ts";
import { ready, startCluster } from "../cluster/harness.ts";
import { commitOf } from "../release/releases.ts";
import { checkOut } from "../support/checkout.ts";
import { removeOnExit } from "../support/children.ts";
import { tokenEntryOf } from "../support/tokens.ts";

const [, , given] = process.argv;
const released = given
  ? pathToFileURL(join(given, "src/worker.ts"))
  : (await checkOut(commitOf("0.3.0"), console.log)).entry;
const current = new URL("../../src/worker.ts", import.meta.url);
const file = join(removeOnExit(mkdtempSync(join(tmpdir(), "troika-tokens-"))), "tokens.json");

function token(worker: URL, ...args: readonly string[]): string {
  const program = fileURLToPath(new URL("../cli/main.ts", worker));
  return execFileSync(process.execPath, [program, "token", ...args, "--file", file], { stdio: "pipe" })
    .toString()
    .trim();
}

/**
 * Tries every role on every route that the release supports, and returns the pairs that the given Worker
 * rejects with 401 or 403.
 */
async function refusals(worker: URL, TENANTS: string): Promise<readonly string[]> {
  const { routes }: { routes: readonly Route[] } = await import(
    new URL("router/routes/index.ts", released).href
  );
  const roles = ["submitter", "prover", "viewer", "operator"];
  const TROIKA_TOKENS = JSON.stringify(roles.map((role) => tokenEntryOf(role, role)));
  const cluster = await startCluster({ variables: { REPLICAS: "1", TROIKA_TOKENS, TENANTS } }, worker);
  try {
    await ready(cluster);
    const refused = [];
    for (const role of roles)
      for (const { method, path } of routes) {
        const headers = { authorization: `Bearer ${role}` };
        const response = await cluster.fetch(path.replaceAll(/:\w+/g, "x"), { method, headers });
        await response.text();
        if ([401, 403].includes(response.status)) refused.push(`${role} ${method} ${path}`);
      }
    return refused;
  } finally {
    await cluster.stop();
  }
}

async function expectStatuses(
  worker: URL,
  tokens: readonly string[],
  expected: readonly number[],
): Promise<void> {
  const variables = { REPLICAS: "1", ...JSON.parse(readFileSync(file, "utf8")) };
  const cluster = await startCluster({ variables }, worker);
  try {
    await ready(cluster);
    const asked = tokens.map((one) =>
      cluster.json("/api/v1/tasks", { headers: { authorization: `Bearer ${one}` } }),
    );
    assert.deepEqual(
      (await Promise.all(asked)).map(({ status }) => status),
      expected,
    );
  } finally {
    await cluster.stop();
  }
}

const plain = [token(released, "old", "prover"), token(current, "new", "submitter")];
const newer = [token(current, "gpu", "prover", "--circuits", "range-*"), token(current, "night", "backup")];
const prefixed = newer.map((one) => `restricted ${one}`);
await expectStatuses(current, [...plain, ...newer], [200, 200, 200, 200]);
await expectStatuses(released, [...plain, ...newer, ...prefixed], [200, 200, 401, 401, 401, 401]);
console.log("The released router accepts the plain tokens, and refuses the limited one and the backup's.");

token(released, "later", "viewer");
await expectStatuses(current, [...plain, ...newer], [200, 200, 401, 401]);
console.log("After the released command has dropped their fields, today's router refuses them too.");

/**
 * The one request that the release rejects but the current router allows. Since 0.9.0, Prometheus needs only
 * a viewer token, even with separate tenants.
 */
const ALLOWED_SINCE = "viewer GET /metrics";

for (const tenants of ["shared", "separate"]) {
  const expected = (await refusals(released, tenants)).filter((request) => request !== ALLOWED_SINCE);
  assert.deepEqual(await refusals(current, tenants), expected);
  console.log(
    `With ${tenants} tenants, both routers refuse the same ${expected.length} pairs of role and route.`,
  );
}

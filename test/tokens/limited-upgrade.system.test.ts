/**
 * Tests a circuit-limited token during a rolling upgrade from a release whose replicas can't enforce the
 * limit.
 */
import { expect, onTestFinished, test } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { REPLICAS } from "../support/cluster-controller.ts";
import { tokenEntryOf } from "../support/tokens.ts";
import { startOlder } from "../upgrade/older-replicas.ts";

test("a circuit-limited token is rejected while replicas run the old release, and works once all are upgraded", async () => {
  const TROIKA_TOKENS = JSON.stringify([
    tokenEntryOf("root", "operator"),
    tokenEntryOf("ann", "submitter", ["noop"]),
  ]);
  const workerd = await startOlder("0.3.0", { TROIKA_TOKENS });
  onTestFinished(() => workerd.close());
  const { url } = workerd;
  const ask = (token: string, path: string, body?: object) =>
    fetch(url + path, {
      headers: { authorization: `Bearer ${token}` },
      ...(body && { method: "POST", body: JSON.stringify(body) }),
    });
  const codeOf = async (path: string, body?: object) => {
    const response = await ask("ann", path, body);
    const text = await response.text();
    expect(text).not.toContain("preimage");
    return response.ok ? "ok" : JSON.parse(text).code;
  };
  const reads = (replica: string) =>
    Promise.all(
      ["/api/v1/tasks?", "/events?include=system&"].map((path) =>
        codeOf(`/replicas/${replica}${path}consistency=stale`),
      ),
    );
  const submission = () => codeOf("/api/v1/tasks/noop", { data: "mine" });
  await createClient({ url, token: "root" }).tasks.submit("preimage", { preimage: ["1", "2"] });

  for (const name of REPLICAS) {
    await expect.poll(submission, { timeout: 20_000 }).toBe("version-unknown");
    expect(await reads(name)).toEqual(["version-unknown", "version-unknown"]);
    await fetch(`${url}/upgrade/${name}`, { method: "POST" });
    await (await ask("root", `/api/v1/faults/${name}`, { action: "reset" })).text();
    await expect.poll(() => reads(name), { timeout: 20_000 }).toEqual(["ok", "ok"]);
  }
  await expect.poll(submission, { timeout: 20_000 }).toBe("ok");
});

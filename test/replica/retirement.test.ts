/**
 * Tests how replicas behave after a deployment changes `CLUSTER_ID` or `JURISDICTION`, and how stubs and
 * location hints are configured.
 */
import { afterEach, describe, expect, test } from "vitest";
import { parseConfiguration } from "../../src/config/configuration.ts";
import { stubsOf } from "../../src/protocol/stubs.ts";
import { recordLimits } from "../../src/replica/limits.ts";
import { Group, NAMES } from "./harness.ts";
import { RoutingClient } from "./routing-client.ts";

describe("after a deployment", () => {
  let group: Group;
  let variables: Record<string, string>;
  afterEach(() => group.release());

  const namesIn = (jurisdiction: string) =>
    NAMES.map((name) => (jurisdiction ? `${name}@${jurisdiction}` : name));

  /** Simulates a deployment by restarting all instances with the changed settings. */
  function deploy(changed: Record<string, string>): void {
    Object.assign(variables, changed);
    group.platform.kill();
  }

  /** Returns the health that a router would see for the replicas in this jurisdiction. */
  async function healthIn(jurisdiction: string): Promise<{ status: string; reason?: string }> {
    const routed = new RoutingClient(group);
    const names = namesIn(jurisdiction);
    for (const name of names) await routed.observe(name, "leadership");
    await group.time.pass(2_000);
    return routed.observe(names[0] ?? "", "health");
  }

  test("changing CLUSTER_ID makes the old replicas inactive until it is changed back", async () => {
    variables = {};
    group = await Group.founded({ variables });
    await new RoutingClient(group).submit("later", { delay_ms: 60_000 });
    await group.time.pass(10_000);
    deploy({ CLUSTER_ID: "restored" });
    const calls: string[] = [];
    const { watch } = group.platform;
    group.platform.watch = ({ path }) => void calls.push(path);
    await group.time.pass(300_000);
    expect(calls).toEqual([]);
    expect(NAMES.map((name) => group.platform.instance(name).disk.alarm)).toEqual([
      undefined,
      undefined,
      undefined,
    ]);
    group.platform.watch = watch;
    deploy({ CLUSTER_ID: "troika" });
    expect(await new RoutingClient(group).task("later")).toMatchObject({ task_id: "later" });
  });

  test.each([
    ["", "eu", "created without JURISDICTION"],
    ["eu", "", "created with JURISDICTION=eu"],
    ["eu", "us", "created with JURISDICTION=eu"],
  ])(
    "changing JURISDICTION from '%s' to '%s' does not bootstrap a second cluster",
    async (from, to, reason) => {
      variables = { JURISDICTION: from };
      group = new Group({ variables });
      expect(await healthIn(from)).toMatchObject({ status: "healthy" });
      deploy({ JURISDICTION: to });
      expect(await healthIn(to)).toMatchObject({
        status: "unhealthy",
        reason: expect.stringContaining(reason),
      });
      await expect(group.call(namesIn(from)[0] ?? "", "/observe", { what: "health" })).rejects.toThrow(
        reason,
      );
      deploy({ JURISDICTION: from });
      expect(await healthIn(from)).toMatchObject({ status: "healthy" });
      expect(group.logs.filter((line) => line.includes("bootstrap: founded"))).toHaveLength(1);
    },
  );

  test("with JURISDICTION set, nothing is stored outside the jurisdiction except its name", async () => {
    variables = { JURISDICTION: "eu" };
    group = new Group({ variables });
    await healthIn("eu");
    const { rows } = group.platform.instance("coordinator-1").disk.exec("SELECT key FROM state", []);
    expect(rows).toEqual([{ key: "jurisdiction" }]);
    expect(new Set(group.platform.invocations.map(({ instance }) => instance.name))).toEqual(
      new Set([...namesIn("eu"), "coordinator-1"]),
    );
  });
});

test("stubs disable the platform's automatic retries", () => {
  const namespace = { idFromName: (name: string) => name, get: (_: string, options?: object) => options };
  const getStub = stubsOf(namespace, parseConfiguration({ LOCATION_HINTS: "weur,eeur,wnam" }));
  expect(getStub("coordinator-2")).toEqual({ retry: { maxRetries: 0 }, locationHint: "eeur" });
  expect(getStub("coordinator-9")).toEqual({ retry: { maxRetries: 0 } });
});

test("the memory limit is split between replicas whose location hints may resolve to the same region", () => {
  const memory = (LOCATION_HINTS: string) =>
    recordLimits(parseConfiguration({ LOCATION_HINTS })).memory_bytes;
  for (const hints of ["sam,enam,wnam", "apac,apac-ne,oc", "afr,weur,oc", "weur,weur,oc"])
    expect(memory(hints), hints).toBe(memory(""));
  for (const hints of ["weur,eeur,wnam", "apac-ne,apac-se,sam"])
    expect(memory(hints), hints).toBe(63_000_000);
});

test("a location hint outside the jurisdiction is rejected", () => {
  expect(() => parseConfiguration({ JURISDICTION: "eu", LOCATION_HINTS: "weur,eeur,wnam" })).toThrow(
    "limited to weur and eeur",
  );
});

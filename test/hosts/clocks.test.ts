/** Tests wall clock jumps on three hosts running `troika serve`. */

import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { readSettings } from "../../cli/host-settings/settings.ts";
import { initHosts } from "../../cli/hosts/init.ts";
import { event, eventually } from "../cluster/harness.ts";
import { ClusterController, REPLICAS } from "../support/cluster-controller.ts";
import { ENTRY } from "../support/hosts.ts";
import { machineOf } from "../support/machines.ts";
import { freePort } from "../support/ports.ts";
import { buildClockShift, ClockedHost, hasCompiler } from "./clocked-host.ts";

const DAY_S = 86_400;
/**
 * How soon writes must resume. This relies on each host restarting workerd when its clock jumps back. Without
 * the restart, writes would stall for ten minutes or more.
 */
const RESUME_MS = 30_000;

describe.runIf(hasCompiler)("hosts whose clocks jump", () => {
  const hosts = new Map<string, ClockedHost>();
  let directory: string;
  let group: ClusterController;

  function host(name: string): ClockedHost {
    return hosts.get(name) ?? expect.unreachable(`${name} is no host`);
  }

  /** Moves leadership away from the host whose router the test uses, and returns the leader. */
  async function leaderElsewhere(): Promise<string> {
    await group.ready();
    while ((await group.leader()) === ENTRY) await group.client.cluster.transferLeadership();
    return group.leader();
  }

  /** Sends a POST request without retries. */
  async function post(path: string, body: object): Promise<{ task_id: string }> {
    const init = { method: "POST", body: JSON.stringify(body), signal: AbortSignal.timeout(RESUME_MS) };
    const response = await fetch(group.url + path, init);
    const text = await response.text();
    expect(response.ok, text).toBe(true);
    return JSON.parse(text);
  }

  const write = () => post("/events", event("Noted", {}));
  const submit = (n: number, more = {}) =>
    post("/api/v1/tasks/merkle", { leaves: ["1", String(n)], leaf_index: 0, ...more });
  const view = async () =>
    (await (await fetch(`${group.url}/api/v1/cluster`)).json()) as {
      warnings: string[];
      asleep: boolean;
    };
  const warns = (text: string) =>
    eventually(text, async () => (await view()).warnings.some((one) => one.includes(text)));

  const writesResume = () => eventually("writes go on", write, RESUME_MS);

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), "troika-clocks-"));
    const library = buildClockShift(directory);
    const [port, publicPort] = [await freePort(), await freePort()];
    const peers = Object.fromEntries(REPLICAS.map((name, at) => [name, `https://127.0.0.${at + 1}:${port}`]));
    const variables = join(directory, "variables.json");
    await writeFile(variables, JSON.stringify({ PROFILE: "cloudflare", SLEEP_AFTER_MS: "2000" }));
    await initHosts({
      directory: join(directory, "hosts"),
      cluster_id: "clocks",
      peers,
      publicPort,
      variables,
    });
    for (const name of REPLICAS) {
      const own = machineOf(directory, name);
      const settings = readSettings(own);
      // Serve clients over plain HTTP, but keep TLS between the hosts. Their certificates were issued only
      // seconds ago, and must still be accepted after a clock jump.
      const plain = { ...settings, public: settings.public.replace("https:", "http:") };
      await writeFile(join(own, "host.json"), JSON.stringify(plain));
      hosts.set(name, new ClockedHost(own, library));
      host(name).start();
    }
    group = new ClusterController(`http://127.0.0.1:${publicPort}`);
    await eventually(
      "the hosts serve",
      async () => REPLICAS.every((name) => host(name).log.includes("serves clients")),
      60_000,
    );
  });
  afterAll(async () => {
    await Promise.all(Array.from(hosts.values(), (one) => one.kill()));
    await rm(directory, { recursive: true });
  });

  test("an idle leader's clock jumping eight days ahead neither deletes tasks nor breaks later deadlines", async () => {
    const { tasks } = group.client;
    const leader = host(await leaderElsewhere());
    const { task_id } = await submit(1);
    await tasks.cancel(task_id);
    await eventually("the group is idle", async () => (await view()).asleep);
    leader.setClock(8 * DAY_S);
    await write();
    await warns(`s ahead of`);
    leader.setClock(0);
    const urgent = await submit(2, { deadline: new Date(Date.now() + 3_600_000).toISOString() });
    await write();
    expect((await tasks.get(urgent.task_id)).status).toBe("pending");
    expect((await tasks.get(task_id)).status).toBe("cancelled");
  });

  test("a new leader is elected after a follower's clock went back ten minutes", async () => {
    const leader = await leaderElsewhere();
    const follower = host(REPLICAS.find((name) => name !== ENTRY && name !== leader) ?? "");
    await write();
    follower.setClock(-600);
    await write();
    // A frozen leader's connections stay open, so only a timeout can detect the failure.
    host(leader).signal("SIGSTOP");
    await writesResume().finally(() => host(leader).signal("SIGCONT"));
    follower.setClock(0);
  });

  test("failover still works after all three clocks jump back", async () => {
    const leader = await leaderElsewhere();
    await write();
    // Use a different offset from the previous test. The launcher polls the clock, so it could miss a quick
    // jump forward and back to the same offset.
    for (const name of REPLICAS) host(name).setClock(-1_200);
    await host(leader).kill();
    await writesResume();
    await warns("the log's time is");
  });
});

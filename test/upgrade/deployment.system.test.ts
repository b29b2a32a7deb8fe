/**
 * Tests a deployment from the clients' point of view. The router is upgraded first, and each replica runs an
 * older release until it is reset. The load generator checks that every acknowledged write is present exactly
 * once.
 */
import { expect, test } from "vitest";
import { checkRunning } from "../../cli/deploy/running-versions.ts";
import { RULES_VERSION } from "../../src/state-machine/index.ts";
import { AUTOMATIC_RULES, RULE } from "../../src/state-machine/rules.ts";
import { recordsIn } from "../cluster/storage.ts";
import { RELEASES, VERSIONS } from "../release/releases.ts";
import { ClusterController, REPLICAS } from "../support/cluster-controller.ts";
import { pause } from "../support/load/clients.ts";
import { startLoad } from "../support/load/load.ts";
import { differences } from "../support/records.ts";
import { startOlder } from "./older-replicas.ts";

/** The delay between upgrades, which is longer than a client's retry backoff. */
const BETWEEN_MS = 700;

/** Triggers a checkpoint, and returns the replicas' distinct checkpoint indexes. */
async function checkpointsAt(url: string): Promise<readonly number[]> {
  const response = await fetch(`${url}/api/v1/cluster/checkpoint`, { method: "POST" });
  const { checkpoints } = (await response.json()) as {
    readonly checkpoints: readonly { readonly checkpoint_index: number }[];
  };
  return [...new Set(checkpoints.map(({ checkpoint_index }) => checkpoint_index))];
}

test.each(VERSIONS)("replicas of release %s are upgraded one by one while clients write", async (version) => {
  const workerd = await startOlder(version);
  try {
    const group = new ClusterController(workerd.url);
    await group.ready();
    const { url } = workerd;
    if (version === "0.1.0-early")
      await expect(checkRunning(url)).rejects.toThrow("too old to report its version");
    else expect(await checkRunning(url)).toContain("3 of 3 replicas were checked");
    const load = await startLoad({
      ...{ url, replicas: REPLICAS, name: "load" },
      ...{ writers: 2, readers: 1, pause_ms: 20 },
    });
    const ofRules8 = () =>
      Promise.all(
        Object.entries({
          "tasks/preimage": { preimage: ["1", "2"], requires: { size: "large" } },
          "tasks/bulk": { action: "delete", filter: { tag: "none" } },
          "circuits/range/pause": {},
        }).map(async ([path, body]) => {
          const response = await fetch(`${url}/api/v1/${path}`, {
            method: "POST",
            body: JSON.stringify(body),
          });
          return ((await response.json()) as { readonly code?: string }).code ?? response.status;
        }),
      );
    const named = async (name: string) => {
      const { task_id } = await group.client.tasks.submit("noop", { data: name, name });
      return (await group.client.tasks.get(task_id)).name;
    };
    const knowsNames = RELEASES.some((one) => one.version === version && one.rules >= RULE.namesTasks);
    for (const name of REPLICAS) {
      // Until all replicas support task names, the task is accepted but its name is dropped.
      expect(await named(name)).toBe(knowsNames ? name : undefined);
      if (version === "0.1.0") {
        // The requests normally fail with `version-unknown`, but after a reset, an election or a stall, the
        // router reports an unknown outcome instead. The same submission returns 202 at the end of the test,
        // which confirms that it didn't create a task here.
        const refusals = ["version-unknown", "commit-outcome-unknown"];
        let codes: readonly (string | number)[];
        do {
          codes = await ofRules8();
          for (const code of codes) expect(refusals).toContain(code);
        } while (name === REPLICAS[0] && codes.includes("commit-outcome-unknown"));
      }
      await pause(BETWEEN_MS);
      await fetch(`${url}/upgrade/${name}`, { method: "POST" });
      await group.fault(name, { action: "reset" });
      await group.ready();
    }
    await pause(BETWEEN_MS);
    const rules = Math.max(AUTOMATIC_RULES, RELEASES.find((one) => one.version === version)?.rules ?? 0);
    await expect.poll(() => group.client.status()).toMatchObject({ versions: { rules } });
    await group.client.cluster.finalize();
    await expect.poll(() => group.client.status()).toMatchObject({ versions: { rules: RULES_VERSION } });
    const finalized = load.progress();
    for (const kind of ["events", "operations", "tasks"] as const)
      await expect.poll(() => load.progress()[kind], { timeout: 60_000 }).toBeGreaterThan(finalized[kind]);
    expect(await checkRunning(url)).toContain("3 of 3 replicas were checked");
    expect(await named("afterwards")).toBe("afterwards");
    const { broken, events, operations, tasks } = await load.stop();
    expect(broken).toEqual([]);
    expect(await ofRules8()).toEqual([202, 200, 200]);
    expect(Math.min(events, operations, tasks)).toBeGreaterThan(0);
    expect(workerd.logs.filter((line) => /stopping this instance|state: .*differs/.test(line))).toEqual([]);

    await expect.poll(() => checkpointsAt(url), { timeout: 30_000 }).toHaveLength(1);
    await workerd.kill();
    const [first, ...others] = await Promise.all(REPLICAS.map((name) => recordsIn(workerd.directory, name)));
    for (const other of others) expect(differences(first ?? new Map(), other)).toEqual([]);
  } finally {
    await workerd.close();
  }
});

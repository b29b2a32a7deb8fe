/**
 * Upgrades three hosts one at a time while clients write, as docs/upgrade.md describes. They start on the
 * first commit that supported self-hosting, whose storage format has since changed. `npm run trial -- host-upgrade`
 * benchmarks the same upgrade under heavier load.
 */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import { AUTOMATIC_RULES } from "../../src/state-machine/rules.ts";
import { buildHostWorker, type Hosts, startHosts } from "../support/hosts.ts";
import { rollingUpgrade } from "../support/rolling-upgrade.ts";
import { unpackHostWorker } from "./recorded.ts";

/** The commits to upgrade from, each with its state machine version. */
const OLDER = [["f673a3f", 4]] as const;
/** A long timeout, because starting six processes is slow on a busy machine. */
const TEST_MS = 150_000;

test.each(OLDER)(
  "hosts of commit %s are upgraded one by one while clients write",
  async (commit, before) => {
    const scratch = await mkdtemp(join(tmpdir(), "troika-upgrade-"));
    let cluster: Hosts | undefined;
    try {
      const older = await unpackHostWorker(commit, join(scratch, "older"));
      const newer = await buildHostWorker(join(scratch, "newer"));
      cluster = await startHosts({ variables: { BENCH: "on" }, worker: older });
      const { client } = cluster.group;
      /**
       * Returns the state machine version. It writes first, because the leader raises the version on the next
       * write once all replicas support it.
       */
      const rules = async () => {
        await client.events.append({ Critical: { Noted: {} } });
        return (await client.status()).versions.rules;
      };
      await expect.poll(rules, { timeout: 30_000 }).toBe(before);

      const clients = { writers: 2, readers: 1 };
      const { broken, events, operations, tasks } = await rollingUpgrade(cluster, newer, clients);
      expect(broken).toEqual([]);
      expect(Math.min(events, operations, tasks)).toBeGreaterThan(0);
      await expect.poll(rules, { timeout: 30_000 }).toBe(AUTOMATIC_RULES);
      expect(cluster.logs.filter((line) => /stopping this instance|state: .*differs/.test(line))).toEqual([]);
    } finally {
      await cluster?.close();
      await rm(scratch, { recursive: true });
    }
  },
  TEST_MS,
);

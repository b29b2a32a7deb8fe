/**
 * Measures failover in an idle cluster. It lets three hosts go idle, fails the leader's host, and times a
 * single write through another host, without retries.
 *
 *     node bench/idle-faults.ts [--rounds 5] [--kinds kill,freeze,cut]
 *
 * `cut` requires root. Traffic stays on this machine, and the run exits automatically.
 */
import { parseArgs } from "node:util";
import { eventually } from "../test/cluster/harness.ts";
import { threeProcesses } from "./failing-cluster.ts";

const { values: flags } = parseArgs({
  options: {
    rounds: { type: "string", default: "5" },
    kinds: { type: "string", default: "kill,freeze,cut" },
  },
});

const cluster = await threeProcesses();
const { group } = cluster;
const write = (options = {}) => group.client.events.append({ Critical: { Measured: {} } }, options);

async function becomeIdle(): Promise<void> {
  // After this write the router knows the leader, so it won't send the measured write to a follower first.
  await write();
  await eventually("the cluster is idle", async () => (await group.client.health()).raft.asleep, 30_000);
}

try {
  for (const kind of flags.kinds.split(",")) {
    const times: number[] = [];
    for (let round = 0; round < Number(flags.rounds); round++) {
      const { since, cure } = await cluster.fail(kind, becomeIdle);
      await write({ retry_for_ms: 0 });
      times.push(Math.round(performance.now() - since));
      await cure();
      await write();
      await group.ready();
    }
    times.sort((a, b) => a - b);
    console.log(
      `${kind.padEnd(8)} median ${times[times.length >> 1]} ms, from ${times[0]} to ${times.at(-1)} ms`,
    );
  }
} finally {
  await cluster.close();
}

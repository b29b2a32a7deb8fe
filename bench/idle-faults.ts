/**
 * Lets three hosts become idle, makes the leader's host fail, and measures one write at another host, which is not repeated.
 *
 *     node bench/idle-faults.ts [--rounds 5] [--kinds kill,freeze,cut]
 *
 * `cut` needs root. Traffic stays on this machine, and the run ends by itself.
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
  // The router then knows the leader, so it asks no follower.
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

// Runs on a trial machine. Waits until Prometheus reports the replicas named on the command line as down,
// with no other alerts. `--firing NAME` expects that alert too.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";

const TIMEOUT_MS = 180_000;
/**
 * Alerts that are allowed to be pending. They average over five minutes, so a failover on a busy machine
 * briefly puts them in that state.
 */
const RATES = "TroikaCommitSlow|TroikaServerErrors|TroikaOperationsFail";
const { values, positionals: down } = parseArgs({
  options: { firing: { type: "string", multiple: true, default: [] } },
  allowPositionals: true,
});
const startedAt = Date.now();

/**
 * Runs a Prometheus query.
 *
 * @param {string} query
 * @returns {Promise<Record<string, string>[]>} The labels of each series.
 */
async function series(query) {
  const response = await fetch(`http://localhost:9090/api/v1/query?${new URLSearchParams({ query })}`);
  return JSON.parse(await response.text()).data.result.map(
    (/** @type {{ metric: object }} */ { metric }) => metric,
  );
}

async function check() {
  assert.deepEqual(await series(`timestamp(up) < ${startedAt / 1_000}`), []);
  assert.equal((await series("count by (job) (up == 1)")).length, 2);
  assert.deepEqual(
    (await series("up == 0")).map(({ instance }) => instance),
    down,
  );
  const alerts = await series(`ALERTS unless ALERTS{alertname=~"${RATES}",alertstate="pending"}`);
  assert.deepEqual(
    alerts
      .map(
        ({ alertname, alertstate, instance, peer }) => `${alertname} ${alertstate} ${peer ?? instance ?? ""}`,
      )
      .sort(),
    [
      ...values.firing.map((name) => `${name} firing `),
      ...down.flatMap((name) => [
        `TroikaReplicaSilent firing ${name}`,
        `TroikaReplicaUnreachable firing ${name}`,
      ]),
    ],
  );
}

for (; ; await sleep(1_000)) {
  try {
    await check();
    break;
  } catch (error) {
    if (Date.now() > startedAt + TIMEOUT_MS) throw error;
  }
}
console.log(
  `Prometheus reports ${down.join(", ") || "nothing"} as down, after ${Math.round((Date.now() - startedAt) / 1_000)} s.`,
);

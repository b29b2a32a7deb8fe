/**
 * Puts one fleet through a series of different incidents. `SEED` determines their order and the affected
 * machines, but the timing of real processes isn't reproducible.
 */
import { expect, test } from "vitest";
import { leaderOf, ready, startCluster } from "../cluster/harness.ts";
import { ZKVM_WORKER } from "../proofs/registered/fixtures.ts";
import { Random } from "../raft/simulation/random.ts";
import { eventually } from "../support/eventually.ts";
import { type Machine, PROVE, startFleet } from "./fleet.ts";

const SEED = Number(process.env.SEED ?? 1);
const TASKS_PER_INCIDENT = 20;
const SECRET = "marked-secret";
/** A long-running prover that blocks mid-proof until the `finish` file exists. */
const PROGRAM = `while read -r input; do
  grep -q ${SECRET} "$input" || exit 65
  echo $$ >> "$HOME/starts"
  until [ -e "$HOME/finish" ]; do sleep 0.05; done
  ${PROVE}
done`;

test(`three pools prove 200 tasks despite disconnects, restarts, kills, bucket errors and failovers (seed ${SEED})`, {
  timeout: 300_000,
}, async (context) => {
  const random = new Random(SEED);
  const cluster = await startCluster({ variables: { LEASE_MS: "1500" } }, ZKVM_WORKER);
  context.onTestFinished(() => cluster.stop());
  await ready(cluster);
  const fleet = await startFleet({ url: cluster.url }, context);
  const { client, bucket, circuit } = fleet;
  const machineWith = (env: NodeJS.ProcessEnv) =>
    fleet.machine(PROGRAM, { env, command: { job: "{input}", slots: 2 } });
  const machines = await Promise.all([machineWith({ WORKER_ID: "fixed" }), machineWith({}), machineWith({})]);
  for (const machine of machines) machine.start();
  const spooled: (readonly [Machine, string])[] = [];
  const finishAll = () => {
    for (const machine of machines) machine.finish();
  };

  /** The incidents to inject. Each one starts while all machines are proving. */
  const incidents: readonly ((victim: Machine, tasks: readonly string[]) => Promise<void>)[] = [
    async function cutLink({ link }, tasks) {
      link.cut(random.pick([0, 403, 429, 502]) || undefined);
      const lost = async () =>
        (await client.tasks.list({ circuit, limit: tasks.length })).items.some(({ losses }) => losses > 0);
      await eventually("a lease is lost", lost);
      link.mend();
    },
    async function restart(victim) {
      await victim.stop(random.pick(["SIGTERM", "SIGKILL"] as const));
      victim.start();
    },
    async function killWithProof(victim) {
      victim.link.cut();
      victim.finish();
      await eventually("a proof is in the spool", () => victim.spooled.length > 0);
      await victim.stop("SIGKILL");
      for (const taskId of victim.spooled) spooled.push([victim, taskId]);
      victim.link.mend();
      victim.start();
    },
    async function bucketErrors() {
      const statuses = Array.from({ length: 12 }, () => random.pick([408, 429, 500, 503]));
      bucket.cuts.push(0, 5, 9);
      // Limit the errors per file. Most files have been prefetched by now, and if one download received every
      // error, its backoff would add up to more than a minute.
      const refused: string[] = [];
      bucket.answer = (path, response) => {
        if (statuses.length === 0 || refused.filter((one) => one === path).length === 3) return false;
        refused.push(path);
        return Boolean(response.writeHead(statuses.pop() ?? 0).end());
      };
    },
    async function failover(_, tasks) {
      const leader = await leaderOf(cluster);
      finishAll();
      await cluster.fault(leader, "stop");
      await fleet.ended(tasks.at(-1) ?? "");
      await cluster.fault(leader, "start");
    },
  ];

  const all: string[] = [];
  const order = [...incidents, ...incidents].map((incident) => ({ incident, place: random.next() }));
  for (const { incident } of order.sort((a, b) => a.place - b.place)) {
    for (const machine of machines) machine.reset();
    const inputs = Array.from({ length: TASKS_PER_INCIDENT }, (_, index) =>
      fleet.file(`${SECRET}-${all.length + index}`),
    );
    const tasks = await Promise.all(inputs.map((input) => fleet.submit({ input, max_attempts: 1 })));
    all.push(...tasks);
    for (const machine of machines) await machine.proves();
    await incident(random.pick(machines), tasks);
    finishAll();
    for (const taskId of tasks)
      expect(await fleet.ended(taskId), incident.name).toMatchObject({ status: "completed" });
  }

  expect(new Set(all).size).toBe(200);
  for (const taskId of all)
    expect((await fleet.outcomes(taskId)).filter((one) => one === "completed")).toHaveLength(1);
  expect(spooled.length).toBeGreaterThanOrEqual(2);
  for (const [machine, taskId] of spooled) {
    await eventually("the spooled proof has its answer", () =>
      RegExp(`(completed|not accepted) task_id=${taskId} .*spooled=yes`).test(machine.log),
    );
  }
  for (const machine of machines) {
    await eventually(
      "spool and inputs are gone",
      () => machine.spooled.length + machine.filesWith(`${SECRET}-`).length === 0,
    );
    expect(machine.runs).toBe(true);
    expect(machine.log).not.toContain(SECRET);
  }
});

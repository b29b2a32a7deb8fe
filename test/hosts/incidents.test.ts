/**
 * Tests hosts whose files are out of date, because the cluster has grown, storage was lost, addresses have
 * changed, or a disk was restored.
 */
import { cpSync, globSync, readFileSync, rmSync, truncateSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, type TestContext, test, vi } from "vitest";
import { buildForOperator, ONE, Operator, THREE, TWO } from "./operator.ts";

vi.setConfig({ testTimeout: 150_000 });

const ALL = [ONE, TWO, THREE];
const OTHERS = [TWO, THREE];
const PATIENT = { timeout: 30_000 };
const worker = await buildForOperator();
afterAll(() => rmSync(worker.directory, { recursive: true }));

async function grown(context: TestContext) {
  const operator = await Operator.found(context, worker, [ONE]);
  const useOldDirectory = operator.save(join(operator.root, "hosts", ONE));
  await operator.grow([ONE], OTHERS);
  const readiness = () => operator.text(ONE, "/readyz");
  return { operator, useOldDirectory, readiness };
}

async function restartWithoutStorage(operator: Operator): Promise<void> {
  await operator.stop(ONE);
  operator.lose(ONE, "storage");
  await operator.start(ONE);
}

test.concurrent("a host that lost its storage doesn't bootstrap a second cluster, and can be replaced", async (context) => {
  const { expect } = context;
  const { operator, readiness } = await grown(context);
  await operator.stop(...ALL);
  await restartWithoutStorage(operator);
  await expect.poll(readiness, PATIENT).toMatch(/database is missing or empty.*replace/);
  await operator.start(...OTHERS);
  await operator.admit(ALL, ONE);
  await operator.expectWhole(ALL);
});

test.concurrent("a single server whose database was emptied reports the loss, and can be restored", async (context) => {
  const { expect } = context;
  const operator = await Operator.found(context, worker, [ONE]);
  const backup = join(operator.root, "backup.jsonl");
  await operator.run("export", backup, "--url", operator.url(ONE));
  await operator.stop(ONE);
  const storage = operator.path(ONE, "storage");
  for (const file of globSync("**/*.sqlite", { cwd: storage })) truncateSync(join(storage, file));
  // Start twice. The first start stores a new identity, so the second finds a non-empty database and must
  // still report the loss.
  for (let start = 0; start < 2; start++) {
    await operator.start(ONE);
    await expect.poll(() => operator.text(ONE, "/readyz"), PATIENT).toContain("storage-lost");
    await expect(operator.cluster([ONE], "--check")).rejects.toThrow(/restore.*docs\/disaster\.md/);
    await expect(operator.submit(ONE, 0)).rejects.toMatchObject({ code: "storage-lost" });
    await operator.stop(ONE);
  }

  rmSync(join(operator.root, "hosts"), { recursive: true });
  await operator.init([ONE], "--cluster-id", "restored");
  operator.copy(ONE);
  await operator.start(ONE);
  await operator.run("import", backup, "--url", operator.url(ONE));
  await operator.expectWhole([ONE]);
});

test.concurrent("a host upgraded from a release without the joined marker still detects lost storage, and can be restored", async (context) => {
  const { expect } = context;
  const { operator, readiness } = await grown(context);
  for (const name of OTHERS) await operator.cluster([ONE], "remove", name);
  await operator.stop(...ALL);
  // Simulate an earlier release, which didn't write the `joined` marker.
  rmSync(operator.path(ONE, "joined"), { recursive: true, force: true });
  await operator.start(ONE);
  await operator.expectWhole([ONE]);
  const backup = join(operator.root, "backup.jsonl");
  await operator.run("export", backup, "--url", operator.url(ONE));
  await restartWithoutStorage(operator);
  await expect.poll(readiness, PATIENT).toContain("database is missing or empty");

  await operator.stop(ONE);
  rmSync(join(operator.root, "hosts"), { recursive: true });
  await operator.init([ONE], "--cluster-id", "restored");
  operator.copy(ONE);
  await operator.start(ONE);
  await operator.run("import", backup, "--url", operator.url(ONE));
  await operator.expectWhole([ONE]);
});

test.concurrent("the original host of a two-host cluster consults its peer instead of bootstrapping again after being wiped", async (context) => {
  const { expect } = context;
  const operator = await Operator.found(context, worker, [ONE]);
  await operator.grow([ONE], [TWO]);
  await operator.stop(ONE, TWO);
  operator.lose(ONE);
  await operator.start(ONE);
  const health = () => operator.text(ONE, `/replicas/${ONE}/health`);
  await expect.poll(health, PATIENT).toContain(`waiting for ${TWO}`);
  await operator.start(TWO);
  await expect.poll(health, PATIENT).toContain("storage lost");
});

test.concurrent("an accidentally bootstrapped second cluster stops serving but keeps its data, even if the real cluster is idle", async (context) => {
  const { expect } = context;
  const { operator, useOldDirectory, readiness } = await grown(context);
  // Bootstrap a second cluster and give it a task while the other hosts are stopped and can't detect it.
  await operator.stop(...ALL);
  const useFirst = operator.save(operator.path(ONE));
  useOldDirectory(ONE);
  await operator.start(ONE);
  const stray = await operator.submit(ONE);
  await operator.stop(ONE);
  const useSecond = operator.save(operator.path(ONE));
  useFirst(ONE);
  await operator.start(...ALL);
  await operator.expectWhole(ALL);
  await operator.cluster(ALL, "transfer", ONE);
  await operator.untilIdle(TWO);

  await operator.stop(ONE);
  useSecond(ONE);
  await operator.start(ONE);
  await expect.poll(readiness, PATIENT).toContain("second cluster");
  await expect(operator.cluster(ALL, "--check")).rejects.toThrow("The cluster is");
  await expect(operator.cluster(OTHERS, "add", ONE)).rejects.toThrow("member-of-another-group");

  await operator.stop(...ALL);
  await operator.start(ONE);
  await expect(operator.submit(ONE, 0)).rejects.toThrow("second cluster");
  const saved = join(operator.root, "second.jsonl");
  await operator.run("export", saved, "--stale", "--url", operator.url(ONE));
  expect(readFileSync(saved, "utf8")).toContain(stray);

  await restartWithoutStorage(operator);
  await expect.poll(readiness, PATIENT).toContain("database is missing or empty");
  await operator.start(...OTHERS);
  await operator.admit(OTHERS, ONE);
  await operator.expectWhole(ALL);
});

test.concurrent("a host without a quorum neither shuts down a second cluster nor forwards tasks to it", async (context) => {
  const { expect } = context;
  const { operator, useOldDirectory, readiness } = await grown(context);
  await operator.stop(ONE, THREE);
  useOldDirectory(ONE);
  await operator.start(ONE);
  await operator.submit(ONE);
  await expect(operator.submit(TWO, 0)).rejects.toThrow(/no leader confirmed|nothing was changed/);
  // The second cluster must reject forwarded requests itself, because routers from earlier releases forward
  // them without checking membership.
  const status = () => operator.text(TWO, `/replicas/${ONE}/status`);
  await expect.poll(status, PATIENT).toContain("coordinator-1 belongs to a separate cluster");
  await expect.poll(() => operator.log, PATIENT).toMatch(/dropping messages from coordinator-2/);
  expect(await readiness()).toContain('"ready":true');
});

test.concurrent("a sole voter that once had peers keeps serving when another cluster's leader contacts it", async (context) => {
  const { expect } = context;
  const { operator, useOldDirectory, readiness } = await grown(context);
  await operator.expectWhole(ALL);
  await operator.stop(...ALL);
  useOldDirectory(ONE);
  await operator.start(ONE);
  await operator.grow([ONE], ["coordinator-4"]);
  await operator.cluster([ONE], "remove", "coordinator-4");
  await operator.stop(ONE);
  await operator.start(...OTHERS);
  await operator.submit(TWO);
  await operator.start(ONE);
  for (let n = 0; n < 6; n++) await Promise.all([operator.submit(TWO), sleep(500)]);
  expect(await readiness()).toContain('"ready":true');
  await expect(operator.cluster(ALL, "--check")).rejects.toThrow("The cluster is");
});

test.concurrent("all hosts of an expanded cluster can change their addresses together", async (context) => {
  const { expect } = context;
  const { operator } = await grown(context);
  await operator.expectWhole(ALL);
  const old = operator.address(THREE);
  await operator.move(ALL);
  // Start just one host, so that there is no quorum. Its router can still reach its own replica, and it logs
  // the addresses at which it tries to reach its peers.
  await operator.start(TWO);
  await expect.poll(() => operator.log, PATIENT).toContain(`tried ${old}`);
  await operator.text(TWO, "/readyz");
  const saved = join(operator.root, "saved.jsonl");
  await operator.run("export", saved, "--stale", "--url", `${operator.url(TWO)}/replicas/${TWO}`);
  // Start coordinator-3 before coordinator-1, so that whichever host wins the election has an outdated
  // address in the membership.
  await operator.start(THREE);
  const recorded = async () => JSON.parse(await operator.text(TWO, "/api/v1/cluster")).members;
  await expect
    .poll(recorded, PATIENT)
    .toMatchObject(ALL.map((name) => ({ address: operator.address(name) })));
  await operator.start(ONE);
  await operator.expectWhole(ALL);
});

test.concurrent("a host can move to a new machine without stopping the old machine or updating the other hosts' files", async (context) => {
  const { expect } = context;
  const operator = await Operator.found(context, worker, ALL);
  await operator.init([THREE]);
  const NEW = "new-machine";
  cpSync(join(operator.root, "hosts", THREE), join(operator.root, "hosts", NEW), { recursive: true });
  await operator.start(NEW);
  const address = operator.address(NEW);
  await operator.cluster([ONE], "add", THREE, "--address", address);
  // While the new machine is down, the old one still responds under the same name, at the address in the
  // other hosts' files. The cluster must not switch back to that address.
  await operator.stop(NEW);
  await sleep(5_000);
  expect(await operator.text(ONE, "/api/v1/cluster")).toContain(address);
  await operator.start(NEW);
  // Move leadership away from the old machine. The log doesn't record the initial members' addresses, so if
  // the old coordinator-3 were the leader, the new machine's router would confuse it with its own replica.
  await operator.cluster([ONE], "transfer", ONE);
  await operator.cluster([NEW], "promote", THREE);
  await operator.stop(THREE);
  operator.accepted.push(await operator.submit(NEW));
  await operator.expectWhole([ONE, TWO]);
});

test.concurrent("the log and `troika cluster` both explain how to fix a follower whose disk was rolled back", async (context) => {
  const { expect } = context;
  const { operator } = await grown(context);
  await operator.stop(THREE);
  const restore = operator.save(operator.path(THREE));
  await operator.start(THREE);
  await operator.expectWhole(ALL);
  await operator.cluster(ALL, "transfer", ONE);
  await operator.untilIdle(ONE);
  expect(operator.log).not.toContain("has lost");
  await operator.stop(THREE);
  restore(THREE);
  await operator.start(THREE);
  const advice = /coordinator-3 has lost log entries that it had acknowledged.*cluster remove coordinator-3/;
  await expect.poll(() => operator.log, PATIENT).toMatch(advice);
  await expect.poll(() => operator.cluster([ONE]), PATIENT).toMatch(advice);
  await expect(operator.cluster(ALL, "--check")).rejects.toThrow("The cluster is");
  await operator.cluster(ALL, "remove", THREE);
  await operator.admit(ALL, THREE);
  await operator.expectWhole(ALL);
});

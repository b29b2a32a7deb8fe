/**
 * Stops one of three real hosts, damages its database, and restarts it after the others have committed a
 * write. We then read everything through that host, take a backup and a snapshot from it, and replace a peer.
 * No altered row may come out, no loss may reach the backup or a peer, and writes must continue throughout.
 */
import { strict as assert } from "node:assert";
import { ClientError, createClient } from "../../../src/client/index.ts";
import { noop } from "../../../src/proofs/built-in/noop/circuit.ts";
import { Random } from "../../raft/simulation/random.ts";
import { eventually } from "../../support/eventually.ts";
import { CHECKPOINT_ENTRIES, createHosts, type SupervisedHost } from "./hosts.ts";

export type Verdict = "harmless" | "repaired" | "needed a replacement" | "accepted gap";

const TASKS = 120;
/** The numbers of tasks at which we copy the databases, for the cases that lose a write. */
const COPIED_AT = [50, 85];
/** The lines of an export that no case changes. */
const COMPARED = /^{"type":"(task|operation)"/;

async function exportOf({ url, name }: SupervisedHost): Promise<readonly string[]> {
  const { cluster } = createClient({ url: `${url}/replicas/${name}`, retry_for_ms: 0 });
  const lines: string[] = [];
  for await (const line of cluster.export()) if (COMPARED.test(line)) lines.push(line);
  return lines;
}

async function write({ client }: SupervisedHost): Promise<void> {
  await client.events.append({ Critical: { Noted: {} } });
}

async function healthOf({ client, name }: SupervisedHost): Promise<"healthy" | "lost" | undefined> {
  const { status, reason = "" } = await client.health(name, { retry_for_ms: 0 });
  if (/Replace it|storage lost|lost log entries|times in a row/.test(String(reason))) return "lost";
  return status === "healthy" ? "healthy" : undefined;
}

export class DamageTrial {
  readonly hosts: readonly SupervisedHost[];
  #lines: readonly string[] = [];
  #rows: readonly string[] = [];
  readonly #tasks = new Map<string, unknown>();

  private constructor(hosts: readonly SupervisedHost[]) {
    this.hosts = hosts;
  }

  /** Fills a cluster, and saves its databases for the cases. */
  static async prepare(): Promise<DamageTrial> {
    const trial = new DamageTrial(await createHosts());
    try {
      await trial.#fill();
    } finally {
      await trial.#stop();
    }
    for (const host of trial.hosts) host.save();
    trial.#rows = trial.hosts[0]?.lastingRows() ?? [];
    return trial;
  }

  async #fill(): Promise<void> {
    const [host] = this.hosts as [SupervisedHost];
    const { tasks, workers, operations } = host.client;
    const random = new Random(1);
    const text = (length: number) => Array.from({ length }, () => random.between(0, 9)).join("");
    await this.#start();
    const worker = { worker_id: "w", boot_id: "b" };
    const circuits = [{ name: noop.name, vk_hash: noop.vk_hash }];
    await workers.register({ ...worker, max_concurrent_tasks: 1, circuits, labels: {} });
    const taskIds: string[] = [];
    for (let count = 0; count < TASKS; count++) {
      if (COPIED_AT.includes(count)) {
        await this.#stop();
        for (const one of this.hosts) one.keepCopy();
        await this.#start();
      }
      taskIds.push((await tasks.submit(noop.name, { data: text(100) })).task_id);
      if (count % 4 === 0)
        await operations.put(`o${count}`, {
          type: "note",
          payload: { text: text(random.pick([200, 5_000])) },
        });
      // Leave the last tasks pending.
      const leases = count < 0.8 * TASKS ? await workers.pull("w", { boot_id: "b", max: 1, wait: 10 }) : [];
      for (const { lease_id, public_inputs } of leases)
        await workers.complete(lease_id, { worker_id: "w", proof: {}, public_inputs });
    }
    await workers.remove("w");
    for (const taskId of taskIds) this.#tasks.set(taskId, await this.#read(host, taskId));
    this.#lines = await exportOf(host);
    await host.client.cluster.checkpoint();
    // Leave an entry in the log that no checkpoint covers.
    await write(host);
  }

  async #read({ client }: SupervisedHost, taskId: string): Promise<unknown> {
    const {
      request_id: _,
      waiting: __,
      ...task
    } = (await client.tasks.get(taskId)) as Record<string, unknown>;
    return task;
  }

  async #start(): Promise<void> {
    for (const host of this.hosts) host.start();
    for (const host of this.hosts) await eventually("the hosts are healthy", () => healthOf(host));
  }

  async #stop(): Promise<void> {
    await Promise.all(this.hosts.map((host) => host.stop()));
  }

  /**
   * Runs one case, and throws if it breaks a guarantee.
   *
   * @param damage Called while the victim is stopped.
   * @param backsUpFirst Whether a backup comes before the snapshot. Only the first of them can find a loss.
   */
  async run(
    victim: SupervisedHost,
    damage: () => void,
    { missedWrites = 1, backsUpFirst = true } = {},
  ): Promise<Verdict> {
    const [peer, other] = this.hosts.filter((host) => host !== victim) as [SupervisedHost, SupervisedHost];
    for (const host of this.hosts) host.reset();
    try {
      damage();
      for (const host of [peer, other]) host.start();
      for (let count = 0; count < missedWrites; count++) await write(peer);
      victim.start();
      const isComplete = await this.#readEverything(victim, other);
      if (backsUpFirst) {
        const lines = await exportOf(victim).catch(() => this.#lines);
        assert.deepEqual(lines, this.#lines, "a backup is complete, but has changed");
      }
      // A snapshot comes before the replacement, because it can still stop the victim, and the cluster can lose
      // only one host at a time.
      await this.#makePeerCatchUp(victim, peer, other);
      await write(peer);
      const isLost = await this.#replaceIfLost(victim, peer);
      await this.#replace(peer, other);
      for (const host of this.hosts) {
        const lines = await eventually(`${host.name} exports`, () => exportOf(host));
        assert.deepEqual(lines, this.#lines, `the export of ${host.name} has changed`);
      }
      assert.doesNotMatch(peer.output + other.output, /storage: .*damaged/, "a healthy host reports damage");
      const isRepaired = /state: replaced|storage: repaired/.test(victim.output);
      if (isRepaired && !isLost)
        await eventually("the repair is reported", async () =>
          (await peer.client.cluster.get()).warnings.find((text) =>
            text.startsWith(`${victim.name} recovered`),
          ),
        );
      await this.#stop();
      for (const host of [peer, other])
        assert.deepEqual(host.lastingRows(), this.#rows, `a loss has reached ${host.name}`);
      if (!isComplete || /lost log entries/.test(victim.output)) return "accepted gap";
      if (isLost) return "needed a replacement";
      return isRepaired ? "repaired" : "harmless";
    } finally {
      await this.#stop();
    }
  }

  /** Serves clients from the victim. Returns false if a client was wrongly told that a task is gone. */
  async #readEverything(victim: SupervisedHost, other: SupervisedHost): Promise<boolean> {
    const isLost = async () => (await eventually("the victim settles", () => healthOf(victim))) === "lost";
    const lead = async () => {
      await eventually("the victim leads", async () => {
        if ((await healthOf(victim)) === "lost") return true;
        await other.client.cluster.transferLeadership(victim.name, { retry_for_ms: 0 });
        return true;
      });
    };
    if (await isLost()) return true;
    await lead();
    let isComplete = true;
    const isMissing = (error: unknown) => {
      if (!(error instanceof ClientError) || error.code !== "task-not-found") throw error;
      isComplete = false;
    };
    for (const [taskId, expected] of this.#tasks)
      await this.#read(other, taskId).then((task) => assert.deepEqual(task, expected), isMissing);

    return isComplete;
  }

  /** Makes a peer miss so many writes that it needs a snapshot. */
  async #makePeerCatchUp(victim: SupervisedHost, peer: SupervisedHost, other: SupervisedHost): Promise<void> {
    if ((await eventually("the victim settles", () => healthOf(victim))) === "lost") return;
    await peer.stop();
    try {
      for (let count = 0; count < 3 * CHECKPOINT_ENTRIES && (await healthOf(victim)) === "healthy"; count++)
        await other.client.events.append({ Critical: { Noted: {} } }, { retry_for_ms: 0 }).catch(() => {});
    } finally {
      peer.start();
    }
    // The peer looks healthy until it is offered the snapshot, but it can't export until it has installed it.
    await eventually("the peer catches up", () => exportOf(peer));
  }

  async #replaceIfLost(victim: SupervisedHost, peer: SupervisedHost): Promise<boolean> {
    const isLost = (await eventually("the victim settles", () => healthOf(victim))) === "lost";
    if (isLost) await this.#replace(victim, peer);
    return isLost;
  }

  async #replace(host: SupervisedHost, { client }: SupervisedHost): Promise<void> {
    await host.stop();
    host.eraseStorage();
    host.start();
    await eventually("the new host is added", () => client.cluster.add({ node_id: host.name }));
    await eventually("the new host is promoted", () => client.cluster.promote(host.name));
  }
}

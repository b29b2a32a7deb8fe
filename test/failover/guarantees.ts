/**
 * Checks the guarantees that users get when one replica fails. The checks use only the client, the pool and
 * HTTP, so they can run both in virtual time and on real hosts.
 */
import { pause } from "../../src/client/channel.ts";
import { type Client, createClient } from "../../src/client/index.ts";
import { noop } from "../../src/proofs/built-in/noop/circuit.ts";
import type { Prover } from "../../worker-sim/contract/prover.ts";
import { createPoolWorker } from "../../worker-sim/pool/worker/worker.ts";
import { type Cell, IDLE_STATES } from "./cells.ts";

/**
 * Time limits in milliseconds, measured from the fault. The `cloudflare` profile is allowed more time to
 * recover, because its election timeout is 3.3 times longer. The limit for a single request is the same in
 * both.
 */
export const BOUNDS = {
  balanced: { request: 5_000, recovery: 15_000, metrics: 2_000 },
  cloudflare: { request: 5_000, recovery: 50_000, metrics: 2_000 },
};

/**
 * The lease period. A lease expires after two periods without a heartbeat, and the long proof runs longer
 * than that.
 */
const LEASE_MS = 6_000;

export function variablesOf({ state }: Pick<Cell, "state">): Readonly<Record<string, string>> {
  return {
    BENCH: "on",
    FAULTS: "on",
    ...(state === "proof" && { LEASE_MS: String(LEASE_MS) }),
    ...(state === "snapshot" && { CHECKPOINT_ENTRIES: "10", LOG_TAIL_ENTRIES: "0" }),
  };
}

/**
 * The replicas' roles. The follower is coordinator-1, so a router that doesn't know the leader tries it
 * first.
 */
export const [FOLLOWER, LEADER, THIRD] = ["coordinator-1", "coordinator-2", "coordinator-3"];
const NAMES = [FOLLOWER, LEADER, THIRD];
/**
 * The task delay and deadline used in `due` cells. It is long enough for the cluster to become idle first.
 */
const DUE_AFTER_MS = 9_000;

export interface Stage {
  readonly fetch: typeof fetch;
  /** Returns the URL of the router on the given replica's host. */
  urlOf(name: string): string;
  fail(victim: string, fault: Cell["fault"]): void;
  /** Kills all replicas and starts them again. */
  restart(): Promise<void> | void;
  /** How large a snapshot must be for its download to still be running when the fault occurs. */
  readonly snapshotBytes: number;
  /** Resolves when {@link FOLLOWER} starts downloading a snapshot. */
  snapshotBegun(): Promise<void>;
}

export class Scenario {
  /** The guarantees that were violated, each formatted as `kind: detail`. */
  readonly broken: string[] = [];
  readonly #cell: Cell;
  readonly #stage: Stage;
  readonly #victim: string;
  readonly #bounds: (typeof BOUNDS)[Cell["profile"]];
  readonly #ended = new AbortController();
  /** The hosts that do not fail. On Cloudflare both have the same address. */
  readonly #others: readonly [string, string];
  readonly #begun = new Set<string>();
  readonly #mayFinish = Promise.withResolvers<void>();
  #count = 0;
  #since = 0;

  constructor(cell: Cell, stage: Stage) {
    this.#cell = cell;
    this.#stage = stage;
    this.#bounds = BOUNDS[cell.profile];
    this.#victim = cell.victim.endsWith("leader") ? LEADER : FOLLOWER;
    this.#others = [THIRD, this.#victim === LEADER ? FOLLOWER : LEADER];
  }

  async run(): Promise<void> {
    try {
      await this.#run();
    } finally {
      this.#ended.abort();
    }
  }

  /** Brings the cluster into the cell's state, and runs `act` in place of the cell's fault and checks. */
  async inState(act: () => Promise<void>): Promise<void> {
    try {
      await this.#prepare();
      await act();
    } finally {
      this.#ended.abort();
    }
  }

  /** Puts the cluster into the cell's state, starting any clients that this requires. */
  async #prepare() {
    const { state, first } = this.#cell;
    const setUp = this.#client(THIRD, 60_000);
    if ((await setUp.cluster.get()).leader !== LEADER) await setUp.cluster.transferLeadership(LEADER);
    // Write through each router, so that they all know the leader.
    for (const name of NAMES) await this.#client(name).events.append(this.#event());
    const firstRequest = await this.#prepareRequest(setUp);
    const dueAt = Date.now() + DUE_AFTER_MS;
    const deadline = first === "due" ? { deadline: new Date(dueAt).toISOString() } : {};
    const awaited = await this.#submit(setUp, { requires: { nobody: "has this" }, ...deadline });
    const delayed = first === "due" ? await this.#submit(setUp, { delay_ms: DUE_AFTER_MS }) : undefined;
    const hasPool = ["busy", "sockets", "proof"].includes(state);
    if (hasPool) await this.#startPool();
    const long = state === "proof" ? await this.#startLongProof(setUp) : undefined;
    const waits = state === "waits" ? this.#startWaits(awaited) : {};
    if (state === "busy") this.#keepWriting();
    if (first === "due") await this.#pause(dueAt - Date.now() - 1_000);
    await this.#enterState(setUp);
    return { firstRequest, awaited, delayed, hasPool, long, waits };
  }

  async #run(): Promise<void> {
    const { fault, first } = this.#cell;
    const [other, another] = this.#others;
    const { firstRequest, awaited, delayed, hasPool, long, waits } = await this.#prepare();
    this.#stage.fail(this.#victim, fault);
    const failedAt = Date.now();
    this.#since = failedAt;
    const { request, recovery, metrics } = this.#bounds;
    const checks = [this.#within("metrics", metrics, this.#client(other, 0).metrics())];
    if (first === "monitoring") {
      await this.#checkMonitoring(failedAt);
      this.#since = Date.now();
    }
    const goOn = () => Object.entries(waits).map(([kind, wait]) => this.#within(kind, recovery, wait));
    if (delayed !== undefined) {
      const noticed = hasPool ? this.#until(() => this.#begun.has(delayed)) : this.#untilExpired();
      await Promise.all([this.#within("delay", recovery, noticed), ...goOn()]);
      this.#since = Date.now();
    }
    await this.#within("first request", request, firstRequest(this.#client(other, 0)));
    checks.push(this.#within("request at the third host", request, this.#write(another)));
    if (delayed === undefined) {
      checks.push(...goOn());
      this.#allHosts(other).tasks.cancel(awaited, this.#options).catch(ignore);
    }
    const submitted = this.#submitAsCommand();
    checks.push(this.#within("submit", recovery, submitted));
    const begun = async () => {
      const taskId = await submitted;
      await this.#until(() => this.#begun.has(taskId));
    };
    if (hasPool) checks.push(this.#within("pool begins", recovery, begun()));
    if (long !== undefined) checks.push(this.#checkLongProof(long, failedAt));
    await Promise.all(checks);
    if (first !== "monitoring") await this.#checkMonitoring(failedAt);
  }

  get #options() {
    return { signal: this.#ended.signal };
  }

  #pause(ms: number): Promise<void> {
    return pause(ms, this.#ended.signal);
  }

  async #until(holds: () => boolean | Promise<boolean>, pauseMs = 250): Promise<void> {
    while (!(await holds())) await this.#pause(pauseMs);
  }

  /** Records a violated guarantee unless `promise` resolves in time. */
  async #within(
    kind: string,
    boundMs: number,
    promise: Promise<unknown>,
    since = this.#since,
  ): Promise<void> {
    const late = this.#pause(since + boundMs - Date.now()).then(() => `not within ${boundMs} ms`, ignore);
    const failure = await Promise.race([promise.then(ignore, String), late]);
    if (failure !== undefined) this.broken.push(`${kind}: ${failure}`);
  }

  #client(name: string, retryForMs = 15_000): Client {
    return createClient({ url: this.#stage.urlOf(name), fetch: this.#stage.fetch, retry_for_ms: retryForMs });
  }

  /** Creates a client that knows every host's address and tries the given replica's host first. */
  #allHosts(name: string): Client {
    const urls = [...new Set([name, this.#victim, ...NAMES].map((one) => this.#stage.urlOf(one)))];
    return createClient({ urls, fetch: this.#stage.fetch });
  }

  get #connected(): Client {
    return this.#allHosts(this.#cell.victim.startsWith("connected") ? this.#victim : THIRD);
  }

  #event() {
    return { Critical: { Noted: { n: ++this.#count } } };
  }

  #write(name: string): Promise<unknown> {
    return this.#client(name, 0).events.append(this.#event(), this.#options);
  }

  async #submit(client: Client, options: object = {}): Promise<string> {
    const body = { data: String(++this.#count), ...options };
    return (await client.tasks.submit(noop.name, body, this.#options)).task_id;
  }

  /** Sends the same requests as `troika submit`, trying the failed host first. */
  async #submitAsCommand(): Promise<string> {
    const client = this.#allHosts(this.#victim);
    await client.circuits.get(noop.name, this.#options);
    return this.#submit(client);
  }

  async #prepareRequest(setUp: Client): Promise<(client: Client) => Promise<unknown>> {
    const { first } = this.#cell;
    if (first === "read") return (client) => client.tasks.list();
    if (first !== "pull" && first !== "completion") return (client) => client.events.append(this.#event());
    const [workerId, bootId, labels] = ["by-hand", "boot", { by: "hand" }];
    const circuits = [{ name: noop.name, vk_hash: noop.vk_hash }];
    await setUp.workers.register({
      worker_id: workerId,
      boot_id: bootId,
      labels,
      circuits,
      max_concurrent_tasks: 1,
    });
    await this.#submit(setUp, { requires: labels });
    const pull = async (client: Client) => {
      const [lease] = await client.workers.pull(workerId, { boot_id: bootId, max: 1, wait: 0 });
      if (lease === undefined) throw new Error("no lease was granted");
      return lease;
    };
    if (first === "pull") return pull;
    const { lease_id, public_inputs } = await pull(setUp);
    const completion = { worker_id: workerId, proof: {}, public_inputs: public_inputs.map(String) };
    return (client) => client.workers.complete(lease_id, completion);
  }

  async #startPool(): Promise<void> {
    const prover: Prover = {
      circuits: [{ name: noop.name, vk_hash: noop.vk_hash }],
      prove: async ({ task_id, public_inputs = [], input }) => {
        this.#begun.add(task_id);
        if (JSON.stringify(input).includes("long")) await this.#mayFinish.promise;
        return { proof: {}, public_inputs: public_inputs.map(String), duration_ms: 1 };
      },
      close: async () => {},
    };
    const identity = { worker_id: "pool", boot_id: "boot", labels: {} };
    const pool = createPoolWorker({ ...identity, client: this.#connected, prover, threads: 2, log: ignore });
    pool.run().catch((error) => this.#ended.signal.aborted || this.broken.push(`pool: ${error}`));
    this.#ended.signal.addEventListener("abort", () => pool.stop());
    await this.#until(() => pool.cluster.hasPulled);
  }

  async #startLongProof(setUp: Client): Promise<string> {
    const taskId = await this.#submit(setUp, { data: "long" });
    await this.#until(() => this.#begun.has(taskId));
    await this.#pause(LEASE_MS / 2);
    return taskId;
  }

  async #checkLongProof(taskId: string, failedAt: number): Promise<void> {
    await this.#pause(failedAt + 2.5 * LEASE_MS - Date.now());
    const client = this.#allHosts(THIRD);
    const delivered = async () => {
      const held = await client.tasks.get(taskId, this.#options);
      if (held.status !== "in_progress") throw new Error(`the task is ${held.status} during its proof`);
      this.#mayFinish.resolve();
      await client.tasks.wait(taskId, this.#options);
      const { items } = await client.tasks.attempts(taskId, this.#options);
      const outcomes = items.map(({ outcome }) => outcome).join();
      if (outcomes !== "completed") throw new Error(`its attempts are: ${outcomes}`);
    };
    await this.#within("long proof", 60_000, delivered());
  }

  /**
   * Starts a task wait, an event stream and a long poll. Each promise resolves when its client learns that
   * the task has finished.
   */
  #startWaits(taskId: string): Record<string, Promise<unknown>> {
    const options = { ...this.#options, include: "system" } as const;
    const isEnd = (event: unknown) => /task\.(cancelled|expired)/.test(JSON.stringify(event));
    const stream = async (client: Client) => {
      for await (const { event } of client.events.stream(options)) if (isEnd(event)) return;
    };
    const poll = async (client: Client) => {
      let list = await client.events.list(options);
      while (!isEnd(list.events))
        list = await client.events.list({ ...options, after: list.last ?? 0, wait: 25 });
    };
    const waits = {
      wait: this.#connected.tasks.wait(taskId, { ...this.#options, timeout_ms: 600_000 }),
      "event stream": stream(this.#connected),
      "long poll": poll(this.#connected),
    };
    for (const wait of Object.values(waits)) wait.catch(ignore);
    return waits;
  }

  #keepWriting(): void {
    const client = this.#allHosts(THIRD);
    const write = () => client.events.append(this.#event(), this.#options).then(() => false);
    this.#until(write, 500).catch(
      (error) => this.#ended.signal.aborted || this.broken.push(`load: ${error}`),
    );
  }

  async #enterState(setUp: Client): Promise<void> {
    const { state, profile, first } = this.#cell;
    if (state === "restarted") await this.#stage.restart();
    if (state === "snapshot") {
      await setUp.fault(FOLLOWER, "stop");
      const event = { Critical: { Noted: { text: "x".repeat(this.#stage.snapshotBytes / 20) } } };
      for (let count = 0; count < 20; count++) await setUp.events.append(event);
      await setUp.cluster.checkpoint();
      const begun = this.#stage.snapshotBegun();
      await setUp.fault(FOLLOWER, "start");
      await begun;
    }
    if (!IDLE_STATES.includes(state)) return;
    await this.#until(async () => (await setUp.health()).raft.asleep === true, 1_000);
    // Cloudflare takes idle objects out of memory after ten seconds.
    if (profile === "cloudflare" && first !== "due") await this.#pause(11_000);
  }

  /**
   * Polls the metrics, as an autoscaler would, until the task with the deadline has expired. The other task's
   * delay elapses at the same time, but the expiry is easier to detect in the metrics.
   */
  #untilExpired(): Promise<void> {
    const client = this.#client(THIRD, 0);
    const isSeen = async () =>
      /troika_tasks\{status="expired"\} 1/.test(await client.metrics().catch(String));
    return this.#until(isSeen, 1_000);
  }

  async #get(name: string, path: string): Promise<Response | undefined> {
    const signal = AbortSignal.timeout(3_000);
    return this.#stage.fetch(this.#stage.urlOf(name) + path, { signal }).catch(ignore);
  }

  async #checkMonitoring(failedAt: number): Promise<void> {
    const { profile, fault, first, state, victim } = this.#cell;
    const bound = () => this.#pause(failedAt + BOUNDS.balanced.recovery - Date.now());
    if (first === "monitoring") await bound();
    const isCut = fault.startsWith("cut") && fault !== "cut from all";
    // Monitoring doesn't have to flag a replica that still works. With `cut outgoing`, the replica still
    // serves calls and receives entries, and on Cloudflare, a killed replica restarts automatically.
    const works = fault === "cut outgoing" || (profile === "cloudflare" && fault === "killed");
    // On Cloudflare, a fault goes unnoticed if nothing uses the broken path. Followers don't call the leader
    // (only routers do), and an idle cluster makes no calls or writes that could fail.
    const isUnused =
      (fault === "cut incoming" && victim.endsWith("leader")) ||
      (first === "monitoring" && IDLE_STATES.includes(state) && (isCut || fault === "storage hangs"));
    const isSilent = !works && !(profile === "cloudflare" && isUnused);
    const unnamed = async () => (await Promise.all([this.#alertsMiss(), this.#commandMisses()])).flat();
    if (isSilent && (await unnamed()).length > 0) this.broken.push(...(await bound().then(unnamed)));
    const isReady = async () => (await this.#get(this.#victim, "/readyz"))?.status === 200;
    if (profile === "balanced" && (await isReady()) && (await bound().then(isReady)))
      await this.#within(
        "write where /readyz is 200",
        this.#bounds.request,
        this.#write(this.#victim),
        Date.now(),
      );
  }

  /**
   * Evaluates the TroikaReplicaUnreachable, TroikaPartition and TroikaReplicaSilent alerts, and returns a
   * violation if none fires for the victim.
   */
  async #alertsMiss(): Promise<readonly string[]> {
    const scrapes = NAMES.map(async (name) => {
      const response = await this.#get(name, `/replicas/${name}/metrics`);
      return response?.ok ? response.text() : undefined;
    });
    const texts = await Promise.all(scrapes);
    const own = texts[NAMES.indexOf(this.#victim)];
    const witnesses = texts.filter((text) => text?.match(`troika_peer_silent.*peer="${this.#victim}"} 1`));
    const fires =
      own === undefined || /^consensus_partition_state\S* [12]/m.test(own) || witnesses.length > 1;
    return fires ? [] : ["alerts: none names the replica"];
  }

  /**
   * Returns a violation if `troika cluster --check` would miss the victim. That command lists each replica
   * that doesn't report itself as `healthy`.
   */
  async #commandMisses(): Promise<readonly string[]> {
    const health = await this.#client(THIRD, 0).health(this.#victim).catch(ignore);
    return health?.status === "healthy" ? ["cluster --check: the replica counts as healthy"] : [];
  }
}

function ignore(): undefined {
  return undefined;
}

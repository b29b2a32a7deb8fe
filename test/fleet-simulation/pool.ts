/** A machine with its pool. Processes and downloads are timers; what the pool decides is the real pool's code. */
import type { ChangeCosts, LeaseGrant, LeasePhase, Outcome } from "../../src/state-machine/index.ts";
import {
  afterDirective,
  afterRefusal,
  blame,
  changeCosts,
  FRESH_MS,
  leasesToPull,
  startsUnasked,
  type Timings,
} from "../../worker-sim/pool/decisions.ts";
import { type Agenda, START } from "./agenda.ts";
import type { Cluster } from "./cluster.ts";
import type { Cause, Fault, MachinePlan, Scenario, TaskPlan } from "./scenario.ts";

export interface Job {
  readonly lease: LeaseGrant;
  readonly worker_id: string;
  readonly founding: number;
  readonly plan: TaskPlan;
  readonly received_at: number;
  state: "downloading" | "ready" | "proving" | "failed" | "finished";
  began_at?: number;
  reported?: LeasePhase;
  failure?: Cause;
}

/** What the checks are told. */
export interface Witness {
  received(pool: Pool, job: Job): void;
  /** The cluster has chosen the job for a free slot, with a grant or with its consent to start. */
  offered(pool: Pool, job: Job): void;
  began(pool: Pool, job: Job): void;
  failed(pool: Pool, job: Job): void;
  /** The machine crashes, or cannot reach the cluster, while it has the job. */
  interrupted(job: Job): void;
  proved(pool: Pool, job: Job): void;
  dropped(pool: Pool, job: Job): void;
}

export interface World {
  readonly scenario: Scenario;
  readonly agenda: Agenda;
  readonly cluster: Cluster;
  readonly witness: Witness;
  planOf(lease: LeaseGrant): TaskPlan;
  /** Tells whether this try loses its connection. */
  hiccups(task: TaskPlan): boolean;
  /** Crashes the machine, which restarts soon. */
  kill(pool: Pool): void;
}

/** The real pool finds the cause in the error's code and message. */
const ERRORS: Readonly<Record<Cause, readonly [code: string, message: string]>> = {
  unknown: ["exit-1", "panic"],
  machine: ["exit-71", "the URL has expired, or the GPU is missing"],
  transient: ["exit-75", "no route to the host"],
  memory: ["exit-101", "AllocError"],
  disk: ["exit-1", "No space left on device"],
};
const FAILURE_MS = 50;

export class Pool {
  readonly plan: MachinePlan;
  worker_id = "";
  /** Incidents can overlap, so each counts. */
  readonly troubles = { down: 0, offline: 0, disk_full: 0 };
  jobs: Job[] = [];
  /** Finished results, which outlast the process. */
  spool: Job[] = [];
  /** As in its last pull. */
  change_ms: ChangeCosts | undefined;
  readonly #world: World;
  #boots = 0;
  #registered = false;
  #phases = false;
  #loaded: string[] = [];
  #timings = new Map<string, Timings>();

  constructor(world: World, plan: MachinePlan) {
    this.#world = world;
    this.plan = plan;
    this.#boot();
  }

  get isConnected(): boolean {
    return this.troubles.down + this.troubles.offline === 0 && this.#world.cluster.isUp;
  }

  /** Why the proofs that begin now fail. */
  get faults(): readonly Fault[] {
    const at = this.#world.agenda.now - START;
    const { faults } = this.plan;
    return faults.length === 0 ? faults : faults.filter(({ from, to }) => from <= at && at < to);
  }

  get prefetches(): boolean {
    return this.#phases;
  }

  get idleSlots(): number {
    return (
      this.plan.slots - this.jobs.filter(({ state }) => state !== "finished" && state !== "failed").length
    );
  }

  /** What the pool, while it is idle, takes for the time to load the circuit's key. */
  loadMs(circuit: string): number {
    const { circuits, slots } = this.plan;
    return circuits.length > 1 ? (changeCosts(this.#timings, this.#loaded, slots)?.[circuit] ?? 0) : 0;
  }

  get #boot_id(): string {
    return `boot-${this.#boots}`;
  }

  get #prefetch(): number {
    return this.#phases ? this.plan.slots : 0;
  }

  /** @param gracefully the pool gives its leases back and removes its worker */
  stop(gracefully: boolean): void {
    if (gracefully && this.isConnected)
      this.#world.cluster.apply({ type: "remove-worker", worker_id: this.worker_id });
    else for (const job of this.jobs) this.#world.witness.interrupted(job);
    this.troubles.down++;
    this.jobs = [];
    this.#boot();
  }

  #boot(): void {
    this.#boots++;
    this.worker_id = this.plan.spot ? `${this.plan.name}-${this.#boots}` : this.plan.name;
    this.#registered = false;
    this.#loaded = [];
    this.#timings = new Map(this.plan.circuits.map((circuit) => [circuit, {}]));
  }

  /** Sends a heartbeat, and what could not be sent before. */
  contact(): void {
    if (!this.isConnected) {
      for (const job of this.jobs) this.#world.witness.interrupted(job);
      return;
    }
    if (!this.#registered) this.#register();
    if (!this.#heartbeat()) {
      this.#register();
      this.#heartbeat();
    }
    for (const job of this.spool) this.#deliver(job);
    for (const job of this.jobs) if (job.state === "failed") this.#report(job);
    this.#proveReady();
  }

  /** Pulls if the leader would send a hint. */
  pull(): void {
    if (this.jobs.length >= this.plan.slots + this.#prefetch || !this.#registered || !this.isConnected)
      return;
    const { cluster, agenda } = this.#world;
    const { slots, circuits } = this.plan;
    const { jobs, worker_id } = this;
    const proving = jobs.filter(({ state }) => state === "proving").length;
    const unstarted = jobs.filter(({ state }) => state === "downloading" || state === "ready");
    const prefetch = this.#prefetch;
    const holdings = { places: slots + prefetch, placed: jobs.length, held: jobs.length, prefetch };
    const max = leasesToPull({ ...holdings, unstarted: unstarted.length, room: slots - proving });
    if (max === 0) return;
    const recent = [...this.#loaded, ...unstarted.map(({ plan }) => plan.circuit)];
    const change_ms = circuits.length > 1 ? changeCosts(this.#timings, recent, slots) : undefined;
    if (cluster.state.grantable(worker_id, this.#boot_id, max, agenda.now, change_ms) !== "yes") return;
    this.change_ms = change_ms;
    cluster.pulled(worker_id, this.#boot_id, change_ms);
    const asked = { worker_id, boot_id: this.#boot_id, max, nonce: cluster.nonce() };
    const is_idle = cluster.state.leasesOf(worker_id).length < slots && max > prefetch;
    const [first] = this.#take(
      cluster.apply({ type: "grant-leases", ...asked, ...(change_ms && { change_ms }) }),
    );
    if (is_idle && first !== undefined) this.#world.witness.offered(this, first);
  }

  #register(): void {
    const { plan, worker_id } = this;
    const { cluster } = this.#world;
    const worker = {
      ...{ worker_id, boot_id: this.#boot_id, circuits: plan.circuits, labels: {} },
      max_concurrent_tasks: plan.slots + this.#prefetch,
      capabilities: ["after", ...(this.#phases ? ["phases"] : [])],
      ...(this.#phases && { prefetch: this.#prefetch }),
    };
    const outcome = cluster.apply({ type: "register-worker", worker });
    this.#registered = true;
    const phases = plan.phases && outcome.type === "registered" && outcome.features !== undefined;
    if (phases === this.#phases) this.#take(outcome);
    else {
      this.#phases = phases;
      this.#register();
    }
  }

  /** Returns the new jobs. */
  #take(outcome: Outcome): readonly Job[] {
    const taken: Job[] = [];
    const { agenda, cluster, witness } = this.#world;
    const leases = "leases" in outcome ? outcome.leases : [];
    const overtaken = cluster.state.leases.overtaken(leases.map(({ lease_id }) => lease_id));
    for (const lease of leases) {
      if (this.jobs.some((job) => job.lease.lease_id === lease.lease_id)) continue;
      const plan = this.#world.planOf(lease);
      const { worker_id } = this;
      const job: Job = {
        lease,
        worker_id,
        founding: cluster.founding,
        plan,
        received_at: agenda.now,
        state: "downloading",
      };
      const ahead_of = overtaken.get(lease.lease_id);
      const place = this.jobs.findIndex((other) => other.lease.lease_id === ahead_of);
      this.jobs = this.jobs.toSpliced(place < 0 ? this.jobs.length : place, 0, job);
      taken.push(job);
      witness.received(this, job);
      this.#later(job, FRESH_MS, () => this.#phases && this.contact());
      if (plan.flaw === "dead-host") this.#failAfter(job, FAILURE_MS, "transient");
      else {
        this.#later(job, plan.download_ms, () => {
          job.state = "ready";
          this.#proveReady();
        });
      }
    }
    return taken;
  }

  /** False if the cluster does not know the worker. */
  #heartbeat(): boolean {
    const { cluster, witness } = this.#world;
    const jobs = [...this.jobs];
    let free = this.plan.slots - jobs.filter(({ state }) => state === "proving").length;
    const leases = jobs.map((job) => {
      const unstarted = job.state === "downloading" || job.state === "ready";
      const early = unstarted && (free-- > 0 ? "fetching" : "waiting");
      job.reported = early || (job.state === "finished" ? "delivering" : "proving");
      return { lease_id: job.lease.lease_id, ...(this.#phases && { phase: job.reported }) };
    });
    const answer = cluster.heartbeat({ worker_id: this.worker_id, boot_id: this.#boot_id, leases });
    if ("type" in answer) return false;
    for (const [nth, job] of jobs.entries()) {
      const next = afterDirective(answer.leases[nth]?.directive ?? "lost", job.founding === cluster.founding);
      if (next === "go-on" || (next === "stop" && job.state === "finished")) continue;
      if (job.state === "finished") witness.dropped(this, job);
      this.#forget(job);
    }
    return true;
  }

  #proveReady(): void {
    const { agenda } = this.#world;
    for (const job of this.jobs) {
      if (job.state !== "ready") continue;
      if (this.jobs.filter(({ state }) => state === "proving").length >= this.plan.slots) return;
      const held_ms = agenda.now - job.received_at;
      const unasked = startsUnasked({
        phases: this.#phases,
        held_ms,
        reported_waiting: job.reported === "waiting",
      });
      if (!unasked && !this.isConnected) continue;
      const has_waited =
        !unasked && this.#world.cluster.state.lease(job.lease.lease_id)?.attempt.phase === "waiting";
      job.state = "proving";
      if (!unasked && !this.#heartbeat()) job.state = "ready";
      else if (this.jobs.includes(job)) {
        if (has_waited) this.#world.witness.offered(this, job);
        this.#prove(job);
      } else this.pull();
    }
  }

  #prove(job: Job): void {
    const { agenda, witness } = this.#world;
    const { flaw, memory, disk, circuit, share } = job.plan;
    job.began_at = agenda.now;
    witness.began(this, job);
    const proof_ms = job.plan.proof_ms * this.plan.slowness;
    const msUntil = (part: number): number => Math.max(FAILURE_MS, part * proof_ms);
    const fault = this.faults.find((one) => (one.circuit ?? circuit) === circuit);
    if (this.troubles.disk_full > 0) this.#failAfter(job, FAILURE_MS, "disk");
    else if (fault !== undefined) this.#failAfter(job, msUntil(fault.share), fault.cause);
    else if (flaw === "kills") this.#later(job, msUntil(share), () => this.#world.kill(this));
    else if (flaw !== undefined && flaw !== "dead-host") this.#failAfter(job, msUntil(share), flaw);
    else if (memory > this.plan.memory) this.#failAfter(job, msUntil(share), "memory");
    else if (disk > this.plan.disk) this.#failAfter(job, msUntil(share), "disk");
    else if (this.#world.hiccups(job.plan)) this.#failAfter(job, msUntil(share), "transient");
    else this.#finishAfter(job, proof_ms);
  }

  #finishAfter(job: Job, proof_ms: number): void {
    const { scenario, witness } = this.#world;
    const { circuit } = job.plan;
    const loads = !this.#loaded.includes(circuit);
    const load_ms = loads ? (scenario.circuits.find(({ name }) => name === circuit)?.load_ms ?? 0) : 0;
    this.#loaded = [...this.#loaded.filter((other) => other !== circuit), circuit].slice(-this.plan.slots);
    const ms = Math.round(load_ms + proof_ms);
    this.#later(job, ms, () => {
      if (this.troubles.disk_full > 0) return this.#failAfter(job, 0, "disk");
      this.#timings.set(circuit, { ...this.#timings.get(circuit), [loads ? "first_ms" : "later_ms"]: ms });
      job.state = "finished";
      this.spool.push(job);
      witness.proved(this, job);
      if (this.isConnected) this.#deliver(job);
      this.#proveReady();
    });
  }

  #failAfter(job: Job, ms: number, cause: Cause): void {
    this.#later(job, ms, () => {
      job.state = "failed";
      job.failure = cause;
      this.#world.witness.failed(this, job);
      if (this.isConnected) this.#report(job);
      this.#proveReady();
    });
  }

  #report(job: Job): void {
    const { cluster, scenario } = this.#world;
    const [error_code, message] = ERRORS[job.failure ?? "unknown"];
    const failure = {
      error_code,
      message,
      ...blame(error_code, message),
      fault_wait_ms: scenario.fault_wait_ms,
    };
    cluster.apply({ type: "fail-lease", lease_id: job.lease.lease_id, worker_id: job.worker_id, ...failure });
    this.#forget(job);
  }

  #deliver(job: Job): void {
    const { cluster, witness } = this.#world;
    const { lease_id } = job.lease;
    const result = { lease_id, worker_id: job.worker_id, proof: {}, proof_digest: lease_id };
    const outcome = cluster.apply({ type: "complete-lease", ...result });
    if (outcome.type === "refused") {
      const next = afterRefusal(outcome.code, job.founding === cluster.founding);
      if (next === "keep") this.jobs = this.jobs.filter((other) => other !== job);
      if (next !== "drop") return;
      witness.dropped(this, job);
    }
    this.#forget(job);
  }

  #forget(job: Job): void {
    this.jobs = this.jobs.filter((other) => other !== job);
    this.spool = this.spool.filter((other) => other !== job);
  }

  /** Does nothing if the job has been stopped by then. */
  #later(job: Job, ms: number, action: () => unknown): void {
    this.#world.agenda.after(ms, () => this.jobs.includes(job) && action());
  }
}

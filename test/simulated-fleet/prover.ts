/**
 * A simulated prover for one pool process. Downloads and proofs are just timers, and fail as specified in the
 * task's and machine's plans.
 */
import { pause } from "../../src/client/channel.ts";
import type { Lease } from "../../src/client/index.ts";
import { changeCosts, type Timings } from "../../worker-sim/commands/decisions.ts";
import type { ProofJob } from "../../worker-sim/contract/proof-job.ts";
import type { Proved, ProveOptions, Prover } from "../../worker-sim/contract/prover.ts";
import { ProverError, type ProverErrorCode } from "../../worker-sim/failures/prover-error.ts";
import type { Machine, World } from "./machine.ts";
import type { Cause, TaskPlan } from "./scenario.ts";
import { START } from "./virtual-clock.ts";

/** One call of the prover. */
export interface Attempt {
  readonly task_id: string;
  readonly worker_id: string;
  readonly founding: number;
  readonly plan: TaskPlan;
  state: "downloading" | "ready" | "proving";
  /** When the attempt entered its current state. */
  since: number;
}

/** The error to throw for each cause. The pool has to infer the cause from the code and message. */
const ERRORS: Readonly<Record<Cause, readonly [code: ProverErrorCode, message: string]>> = {
  unknown: ["exit-1", "panic"],
  machine: ["exit-71", "the URL has expired, or the GPU is missing"],
  transient: ["exit-75", "no route to the host"],
  memory: ["exit-101", "AllocError"],
  disk: ["exit-1", "No space left on device"],
};
const FAILURE_MS = 50;

export class SimulatedProver implements Prover {
  readonly circuits: Prover["circuits"];
  readonly attempts = new Set<Attempt>();
  readonly #world: World;
  readonly #machine: Machine;
  readonly #timings: Map<string, Timings>;
  /** The circuits whose keys are loaded, the least recently used first. */
  #loaded: string[] = [];

  constructor(world: World, machine: Machine) {
    this.#world = world;
    this.#machine = machine;
    this.circuits = machine.plan.circuits.map((name) => ({ name, vk_hash: "hash of k" }));
    this.#timings = new Map(machine.plan.circuits.map((circuit) => [circuit, {}]));
  }

  takesTurn(): boolean {
    return true;
  }

  changeCosts(coming: readonly string[]): Record<string, number> | undefined {
    if (this.circuits.length < 2) return {};
    return changeCosts(this.#timings, [...this.#loaded, ...coming], this.#machine.plan.slots);
  }

  async close(): Promise<void> {}

  async prove(job: ProofJob, { signal, turn }: ProveOptions = {}): Promise<Proved> {
    const { agenda, cluster, witness, scenario } = this.#world;
    const machine = this.#machine;
    const { task_id, lease_id } = job as Lease;
    const plan = this.#world.planOf(task_id);
    const { worker_id } = machine;
    const { founding } = cluster;
    const attempt: Attempt = { task_id, worker_id, founding, plan, state: "downloading", since: agenda.now };
    const enter = (state: Attempt["state"]) => Object.assign(attempt, { state, since: agenda.now });
    const fail = async (ms: number, cause: Cause): Promise<never> => {
      await pause(ms, signal);
      witness.failed(attempt, cause);
      const [code, output] = ERRORS[cause];
      throw new ProverError(code, output, { output });
    };
    this.attempts.add(attempt);
    witness.received(machine);
    try {
      if (plan.flaw === "dead-host") await fail(FAILURE_MS, "transient");
      await pause(plan.download_ms, signal);
      enter("ready");
      await turn?.slot();
      const { circuit } = plan;
      const loads = !this.#loaded.includes(circuit);
      const loadMs = loads ? (scenario.circuits.find(({ name }) => name === circuit)?.load_ms ?? 0) : 0;
      await turn?.begin(loadMs > 0 ? loadMs : undefined);
      enter("proving");
      witness.began(machine, attempt);

      const proofMs = plan.proof_ms * machine.plan.slowness;
      const failure = this.#failureOf(plan);
      if (failure !== undefined) {
        const ms = Math.max(FAILURE_MS, failure.share * proofMs);
        if (failure.cause !== "kills") await fail(ms, failure.cause);
        await pause(ms, signal);
        this.#world.kill(machine);
        throw new Error("the machine has crashed");
      }
      this.#loaded = [...this.#loaded.filter((other) => other !== circuit), circuit].slice(
        -machine.plan.slots,
      );
      const durationMs = Math.round(loadMs + proofMs);
      await pause(durationMs, signal);
      if (machine.disk.isFull) await fail(0, "disk");
      this.#timings.set(circuit, {
        ...this.#timings.get(circuit),
        [loads ? "first_ms" : "later_ms"]: durationMs,
      });
      witness.proved(machine, attempt);
      return { proof: { lease_id }, public_inputs: [], duration_ms: durationMs };
    } finally {
      this.attempts.delete(attempt);
    }
  }

  /**
   * Decides whether a proof that starts now will fail. Returns the cause and the fraction of the proving time
   * that passes before the failure, or undefined if the proof will succeed.
   */
  #failureOf(task: TaskPlan): { readonly cause: Cause | "kills"; readonly share: number } | undefined {
    const { plan, disk } = this.#machine;
    const { flaw, circuit, share } = task;
    const at = this.#world.agenda.now - START;
    if (disk.isFull) return { cause: "disk", share: 0 };
    const fault = plan.faults.find(
      (one) => one.from <= at && at < one.to && (one.circuit ?? circuit) === circuit,
    );
    if (fault !== undefined) return fault;
    if (flaw !== undefined && flaw !== "dead-host") return { cause: flaw, share };
    if (task.memory > plan.memory) return { cause: "memory", share };
    if (task.disk > plan.disk) return { cause: "disk", share };
    return this.#world.hiccups(task) ? { cause: "transient", share } : undefined;
  }
}

/**
 * A simulated router that translates a pool's requests into cluster calls, like the real worker and lease
 * routes. It accepts every proof without verifying it.
 */
import { type ProblemCode, problemIsRetryable, problemStatus } from "../../src/api/problem.ts";
import { withoutUndefined } from "../../src/api/render.ts";
import type {
  CompletionRequest,
  FailureRequest,
  HeartbeatRequest,
  LeaseOffer,
  PullRequest,
  Registration,
} from "../../src/api/workers.ts";
import { ClientError } from "../../src/client/errors.ts";
import type { Configuration } from "../../src/config/configuration.ts";
import { withExtendedWait } from "../../src/replica/leader/fault-wait.ts";
import { handOutLeases } from "../../src/router/routes/offers.ts";
import { PARENTS_CAPABILITY } from "../../src/state-machine/graph-records.ts";
import type { CommandBody, LeaseGrant, Outcome, Refused } from "../../src/state-machine/index.ts";
import type { Cluster } from "./cluster.ts";

function errorOf(code: ProblemCode, message: string, founding_id?: string): ClientError {
  const [status, retryable] = [problemStatus(code), problemIsRetryable(code)];
  return new ClientError({ code, status, message, retryable, founding_id });
}

function unlessRefused<Answer extends object>(answer: Answer | Refused): Answer {
  if ("type" in answer && answer.type === "refused") throw errorOf(answer.code, answer.detail);
  return answer as Answer;
}

export class Router {
  readonly #cluster: Cluster;
  readonly #fault_wait_ms: number;
  /** If false, this simulates an older router, which strips the phases from registrations and heartbeats. */
  readonly #knows_phases: boolean;

  constructor(cluster: Cluster, fault_wait_ms: number, knows_phases: boolean) {
    this.#cluster = cluster;
    this.#fault_wait_ms = fault_wait_ms;
    this.#knows_phases = knows_phases;
  }

  get #founding_id(): string {
    return `founding-${this.#cluster.founding}`;
  }

  register({ worker_id, boot_id, max_concurrent_tasks = 1, prefetch, ...offer }: Registration) {
    const { state, lease_ms } = this.#cluster;
    const names = offer.circuits.map((one) => (typeof one === "string" ? one : one.name));
    const circuits = Object.keys(state.query({ type: "circuit-keys", names }) as object);
    const capabilities = [PARENTS_CAPABILITY, ...(this.#knows_phases ? ["phases"] : [])];
    const worker = { worker_id, boot_id, circuits, labels: {}, max_concurrent_tasks, capabilities };
    const outcome = this.#apply({
      type: "register-worker",
      worker: { ...worker, ...(prefetch && this.#knows_phases && { prefetch }) },
    });
    return {
      lease_ms,
      heartbeat_interval_ms: Math.floor(lease_ms / 3),
      circuits,
      features: this.#knows_phases && outcome.type === "registered" ? outcome.features : undefined,
      leases: this.#offers(worker_id, outcome),
    };
  }

  async pull(worker_id: string, { boot_id, max = 1, wait = 0, change_ms }: PullRequest) {
    const pull = { command_id: "", worker_id, boot_id, max, wait_ms: wait * 1_000 };
    const answer = await this.#cluster.pull({ ...pull, ...withoutUndefined({ change_ms }) });
    if (answer.type !== "applied") throw errorOf("no-leader", "the leader has changed");
    return this.#offers(worker_id, unlessRefused(answer.outcome));
  }

  heartbeat(worker_id: string, { boot_id, leases: listed }: HeartbeatRequest) {
    const leases = listed.map((one) =>
      this.#knows_phases ? withoutUndefined(one) : { lease_id: one.lease_id },
    );
    const answer = this.#cluster.heartbeat({ worker_id, boot_id, leases });
    return { ...unlessRefused(answer), founding_id: this.#founding_id };
  }

  complete(lease_id: string, { worker_id, proof, duration_ms = 0, next }: CompletionRequest) {
    const cluster = this.#cluster;
    const lease = cluster.state.lease(lease_id);
    if (lease === undefined) throw errorOf("lease-unknown", "no such lease", this.#founding_id);
    if (lease.attempt.worker_id !== worker_id) throw errorOf("lease-superseded", "another worker's lease");
    const pull = next?.boot_id && {
      boot_id: next.boot_id,
      max: next.max ?? 1,
      ...withoutUndefined({ change_ms: next.change_ms }),
    };
    const outcome = this.#apply({
      ...{ type: "complete-lease", lease_id, worker_id, proof, proof_digest: JSON.stringify(proof) },
      proved_ms: duration_ms,
      ...(pull && { next: { ...pull, nonce: cluster.nonce() } }),
    });
    if (pull) cluster.asked({ worker_id, ...pull });
    const duplicate = outcome.type === "completed" && outcome.duplicate;
    return { duplicate, leases: this.#offers(worker_id, outcome) };
  }

  fail(lease_id: string, failure: FailureRequest): Outcome {
    const report = { lease_id, ...withoutUndefined(failure), fault_wait_ms: this.#fault_wait_ms };
    return this.#apply({
      type: "fail-lease",
      ...withExtendedWait(report, this.#cluster.state),
    } as CommandBody);
  }

  release(lease_id: string, { worker_id }: { readonly worker_id: string }): Outcome {
    return this.#apply({ type: "release-lease", lease_id, worker_id });
  }

  drain(worker_id: string): Outcome {
    return this.#apply({ type: "drain-worker", worker_id });
  }

  remove(worker_id: string): Outcome {
    return this.#apply({ type: "remove-worker", worker_id });
  }

  #apply(body: CommandBody): Outcome {
    return unlessRefused(this.#cluster.apply(body));
  }

  #offers(worker_id: string, outcome: Outcome): readonly LeaseOffer[] {
    const leases: readonly LeaseGrant[] = "leases" in outcome ? outcome.leases : [];
    const configuration = { lease_ms: this.#cluster.lease_ms } as Configuration;
    return handOutLeases(
      { caller: undefined, configuration },
      worker_id,
      this.#cluster.state.leases.advised(leases),
    );
  }
}

/**
 * Simulated clients that write, compare-and-set and read registers at any replica. They follow leader hints,
 * retry operations that get no response, and record when each operation started and finished.
 */
import type { Outcome, Refusal, Requester } from "../../../src/raft/index.ts";
import type { Environment } from "./environment.ts";
import type { Host } from "./host.ts";
import type { Operation } from "./linearizability.ts";
import { Random, streamOf } from "./random.ts";
import type { Command } from "./state-machine.ts";
import { Violation } from "./violation.ts";

interface Pending {
  readonly operation: number;
  readonly type: Operation["type"];
  readonly key: number;
  readonly expected?: number;
  readonly called: number;
  /** The random source for this operation's retries and delays. */
  readonly random: Random;
  answered?: number;
  result?: number | boolean;
}

/**
 * The maximum number of operations per key. It is small so that the linearizability check stays feasible even
 * if all of them are concurrent.
 */
const OPERATIONS_PER_KEY = 10;
const MAX_HOPS = 3;
const TIMEOUT_MS = 150;
const MAX_ATTEMPTS = 4;

export class Clients {
  readonly #environment: Environment;
  readonly #hosts: readonly Host[];
  readonly #operations: Pending[] = [];
  /** The active keys and their operation counts. A key is replaced when it reaches OPERATIONS_PER_KEY. */
  readonly #keys: { key: number; used: number }[] = [1, 2, 3, 4].map((key) => ({ key, used: 0 }));
  #lastKey = 4;
  #reads = 0;
  /** IDs of finished reads, which later reads reuse. */
  readonly #freeNames: string[] = [];
  answered = 0;

  constructor(environment: Environment, hosts: readonly Host[]) {
    this.#environment = environment;
    this.#hosts = hosts;
  }

  /**
   * The history for the linearizability checker. An operation that committed without a response counts as
   * finished at the time of its commit, because later operations must see it.
   */
  get operations(): readonly Operation[] {
    const { checks } = this.#environment;
    return this.#operations.flatMap(({ answered, result, random: _, ...begun }) => {
      if (answered !== undefined) return { ...begun, answered, ...(result !== undefined && { result }) };
      const decided = checks.decidedAt(begun.operation);
      return decided === undefined ? [] : { ...begun, answered: decided };
    });
  }

  write(host: Host, random: Random, compares = false): void {
    const pending = this.#begin(compares ? "compare-and-set" : "write", host, random);
    this.#propose(host, pending, 0);
  }

  /** Submits `count` writes in a single proposal. */
  burst(host: Host, random: Random, count: number): void {
    const pending = Array.from({ length: count }, () => this.#begin("write", host, random));
    host.event((raft) => {
      for (const one of pending) this.#await(host, one);
      this.#handleOutcome(raft.propose(...pending.map(commandOf)), host, pending[count - 1], MAX_HOPS);
    });
  }

  read(host: Host, random: Random): void {
    const pending = this.#begin("read", host, random);
    this.#sendRead(host, pending, 0);
  }

  #begin(type: Operation["type"], host: Host, client: Random): Pending {
    const random = new Random(streamOf(0, Math.floor(client.next() * 2 ** 31)));
    const place = random.between(0, this.#keys.length - 1);
    const slot = this.#keys[place] ?? { key: 0, used: 0 };
    slot.used += 1;
    const { key } = slot;
    if (slot.used === OPERATIONS_PER_KEY) {
      this.#lastKey += 1;
      this.#keys[place] = { key: this.#lastKey, used: 0 };
    }
    const pending: Pending = {
      operation: this.#operations.length + 1,
      type,
      key,
      called: this.#environment.checks.nextInstant(),
      random,
      ...(type === "compare-and-set" && { expected: host.machine.read(key) }),
    };
    this.#operations.push(pending);
    return pending;
  }

  #propose(host: Host, pending: Pending, attempts: number, hops = 0): void {
    const { schedule } = this.#environment;
    const { random } = pending;
    host.event((raft) => {
      this.#await(host, pending);
      const refused = this.#handleOutcome(raft.propose(commandOf(pending)), host, pending, hops);
      if (refused !== undefined && refused !== host) {
        schedule.after(random.between(1, 5), () => this.#propose(refused, pending, attempts, hops + 1));
      }
    });
    if (hops > 0 || attempts >= MAX_ATTEMPTS) return;
    schedule.after(TIMEOUT_MS * (attempts + 1), () => {
      if (pending.answered === undefined && random.chance(0.5)) {
        this.#propose(this.#anyReplica(random), pending, attempts + 1);
      }
    });
  }

  /** Records a request's outcome. If it was rejected with a leader hint, returns the host to try next. */
  #handleOutcome(outcome: Outcome, host: Host, pending: Pending | undefined, hops: number): Host | undefined {
    if (outcome.type === "appended" && pending !== undefined) {
      this.#environment.checks.appended(outcome.position, pending.operation);
    }
    if (outcome.type !== "refused" || hops >= MAX_HOPS) return undefined;
    const { refusal } = outcome;
    host.note(41, () => `${host.id} refuses: ${refusal.type}`);
    const hint = leaderHint(refusal);
    return this.#hosts.find(({ id }) => id === hint);
  }

  #await(host: Host, pending: Pending): void {
    host.answers.command(pending.operation, (effective) => {
      if (pending.answered !== undefined) return;
      pending.answered = this.#environment.checks.nextInstant();
      if (pending.type === "compare-and-set") pending.result = effective;
      this.answered += 1;
      this.#environment.figures.writes += 1;
      host.note(42, () => `${host.id} answers operation ${pending.operation}: ${effective}`);
    });
  }

  /**
   * Sends a read to `host`, following leader hints and retrying after a timeout.
   *
   * @param follower Set if a follower received the read first and is forwarding it to the leader.
   */
  #sendRead(
    host: Host,
    pending: Pending,
    attempts: number,
    hops = 0,
    follower?: { readonly requester: Requester; readonly floor: number },
  ): void {
    const { schedule } = this.#environment;
    const { random } = pending;
    host.event((raft) => {
      const reused = this.#freeNames.pop();
      const id = reused ?? `read-${this.#reads++}`;
      const { length } = this.#environment.checks.history;
      // A forwarded read starts when the follower receives it, so use the term and commit count from that
      // moment.
      const { floor, requester } = follower ?? { floor: length };
      const outcome = raft.readIndex(id, requester);
      host.note(43, () => `${host.id} is asked for ${id}: ${outcome.type}`);
      if (outcome.type === "refused") {
        const other = this.#handleOutcome(outcome, host, undefined, hops);
        if (reused !== undefined) this.#freeNames.push(id);
        if (other !== undefined && other !== host) {
          const next = {
            requester: { replica: host.id, term: raft.status.term, commit: raft.status.commit },
            floor: length,
          };
          schedule.after(random.between(1, 5), () =>
            this.#sendRead(other, pending, attempts, hops + 1, next),
          );
        }
        return;
      }
      host.answers.read(id, pending.key, (response, index) => {
        this.#freeNames.push(id);
        if (response.type === "aborted" || pending.answered !== undefined) return;
        if (index < floor) {
          const detail = `${host.id} answers ${id} as of ${index}, ${floor} was applied before it was asked`;
          throw new Violation("a read includes all entries committed before it began", detail, [host.id]);
        }
        pending.answered = this.#environment.checks.nextInstant();
        pending.result = response.value;
        this.answered += 1;
        const { figures } = this.#environment;
        figures.reads += 1;
        host.note(44, () => `${host.id} answers ${id} as of ${index}: ${response.value}`);
      });
    });
    if (hops > 0 || attempts >= MAX_ATTEMPTS) return;
    schedule.after(TIMEOUT_MS * (attempts + 1), () => {
      if (pending.answered === undefined && random.chance(0.5)) {
        this.#sendRead(this.#anyReplica(random), pending, attempts + 1);
      }
    });
  }

  /** Picks a random running replica, or the first replica if all are down. */
  #anyReplica(random: Random): Host {
    const running = this.#hosts.filter(({ raft }) => raft !== undefined);
    const place = random.between(0, Math.max(running.length - 1, 0));
    const [first] = this.#hosts;
    if (first === undefined) throw new Error("there are no replicas");
    return running[place] ?? first;
  }
}

/** Returns the leader hint in a rejection, if there is one. */
export function leaderHint(refusal: Refusal): string | undefined {
  if (refusal.type === "not-leader") return refusal.leader;
  return refusal.type === "transferring" ? refusal.successor : undefined;
}

function commandOf({ operation, key, expected }: Pending): Command {
  return { operation, key, ...(expected !== undefined && { expected }) };
}

/**
 * Simulated operators, who change the membership, transfer leadership, take snapshots, compact logs, and
 * replace replicas that have lost their disk.
 */
import type { MembershipChange, Outcome, Raft, Refusal } from "../../../src/raft/index.ts";
import { leaderHint } from "./clients.ts";
import { isVoter, membersOf } from "./configuration-rules.ts";
import { Disk } from "./disk.ts";
import type { Environment } from "./environment.ts";
import type { Host } from "./host.ts";
import { type Command, Machine } from "./state-machine.ts";

const MAX_ATTEMPTS = 6;
const TIMEOUT_MS = 80;
/** Rejections that aren't retried. */
const FINAL: ReadonlySet<Refusal["type"]> = new Set(["invalid-change", "change-in-progress"]);

export class Operators {
  readonly #environment: Environment;
  readonly #hosts: readonly Host[];
  /** The processes that are taking a snapshot, keyed by ID and crash count. */
  readonly #taking = new Set<string>();
  #stopped = false;

  constructor(environment: Environment, hosts: readonly Host[]) {
    this.#environment = environment;
    this.#hosts = hosts;
  }

  /** Stops sending requests. */
  stop(): void {
    this.#stopped = true;
  }

  /** Transfers leadership to one of the voters, chosen by `which` in `[0, 1)`. */
  transfer(leader: Host, which: number): void {
    const { current } = this.#environment.checks.rules;
    if (current === undefined) return;
    const voters = this.#hosts.filter(({ id }) => id !== leader.id && isVoter(current, id));
    const to = voters[Math.floor(which * voters.length)];
    if (to !== undefined) this.handOver(leader, to);
  }

  handOver(leader: Host, to: Host): void {
    this.#sendWithRetry(leader, (raft, host) => {
      const outcome = raft.transferLeadership(to.id);
      host.note(50, () => `${host.id} is to transfer leadership to ${to.id}: ${formatOutcome(outcome)}`);
      if (outcome.type !== "refused") this.#environment.figures.transfers += 1;
      return outcome;
    });
  }

  /** Sends a request. If it is rejected, retries at the leader, or at the same host after a delay. */
  #sendWithRetry(
    host: Host,
    ask: (raft: Raft<Command>, host: Host) => Outcome | undefined,
    attempts = MAX_ATTEMPTS,
  ): void {
    host.event((raft) => {
      if (this.#stopped) return;
      const outcome = ask(raft, host);
      if (outcome?.type !== "refused" || attempts === 1 || FINAL.has(outcome.refusal.type)) return;
      const hint = leaderHint(outcome.refusal);
      const next = this.#hosts.find(({ id, leads }) => (hint === undefined ? leads : id === hint)) ?? host;
      const pause = next === host ? TIMEOUT_MS : 2;
      this.#environment.schedule.after(pause, () => this.#sendWithRetry(next, ask, attempts - 1));
    });
  }

  /** Takes a snapshot, and calls `then` once it is durable. */
  snapshot(host: Host, then: () => void = () => {}): void {
    if (host.raft === undefined) return;
    const at = host.machine.applied;
    const newest = host.disk.newestImage?.descriptor.last.index ?? 0;
    const key = `${host.id} ${host.life}`;
    if (at <= newest || this.#taking.has(key)) return;
    host.event((raft) => {
      const { applied } = host.machine;
      if (applied <= (host.disk.newestImage?.descriptor.last.index ?? 0)) return;
      // A snapshot needs a configuration, and a learner has none until it receives the entry that adds it.
      if (!this.#environment.checks.rules.isKnown(host, applied)) return;
      const descriptor = raft.describeSnapshot(applied, `${host.id}-${host.life}-${applied}`);
      this.#taking.add(key);
      host.store({ image: { descriptor, machine: new Machine(host.machine) } }, () => {
        this.#taking.delete(key);
        this.#environment.figures.snapshots += 1;
        host.note(52, () => `${host.id} has an image of ${applied}`);
        // A newer snapshot may have been installed during the write.
        if (host.disk.newestImage?.descriptor.last.index === applied) host.raft?.snapshotTaken(descriptor);
        then();
      });
    });
  }

  /** Deletes log entries up to the newest snapshot, except for the last `keep`. */
  compact(host: Host, keep: number): void {
    host.event(() => {
      const image = host.disk.newestImage;
      if (image === undefined || this.#taking.has(`${host.id} ${host.life}`)) return;
      const through = Math.min(image.descriptor.last.index - keep, host.disk.lastIndex);
      if (through < host.disk.firstIndex) return;
      host.store({ cutThrough: through }, () => {});
      this.#environment.figures.compactions += 1;
      host.note(53, () => `${host.id} deletes its log up to ${through}`);
    });
  }

  /**
   * Proposes a plausible membership change. The random numbers `choice` and `which`, both in `[0, 1)`, select
   * the kind of change and the replica.
   */
  reconfigure(leader: Host, choice: number, which: number): void {
    this.#sendWithRetry(leader, (raft, host) => {
      const { current } = this.#environment.checks.rules;
      if (current?.type !== "stable") return undefined;
      const changes = this.#changes(current, choice, which);
      if (changes.length === 0) return undefined;
      const outcome = raft.proposeMembership(changes);
      const what = () => changes.map(({ type, replica }) => `${type} ${replica}`).join(", ");
      host.note(55, () => `${host.id} is to change the membership, ${what()}: ${formatOutcome(outcome)}`);
      return outcome;
    });
  }

  #changes(
    { voters, learners }: { readonly voters: readonly string[]; readonly learners: readonly string[] },
    choice: number,
    which: number,
  ): MembershipChange[] {
    const one = (from: readonly string[]) => from[Math.floor(which * from.length)];
    const dead = [...voters, ...learners].find((id) => !this.#hosts.some((host) => host.id === id));
    const known = new Set([...voters, ...learners]);
    const outsider = one(
      this.#hosts.filter((host) => !known.has(host.id) && this.#admit(host)).map(({ id }) => id),
    );
    const learner = one(learners.filter((id) => id !== dead));
    const voter = one(voters);
    // Replacing a permanently lost member takes priority.
    if (dead !== undefined) {
      if (learners.includes(dead)) return [{ type: "remove", replica: dead }];
      if (learner !== undefined)
        return [
          { type: "promote", replica: learner },
          { type: "remove", replica: dead },
        ];
      if (outsider !== undefined) return [{ type: "add-learner", replica: outsider }];
      return voters.length > 2 ? [{ type: "remove", replica: dead }] : [];
    }
    if (choice < 0.3) return outsider === undefined ? [] : [{ type: "add-learner", replica: outsider }];
    if (choice < 0.5) return learner === undefined ? [] : [{ type: "promote", replica: learner }];
    if (choice < 0.57) return learner === undefined ? [] : [{ type: "remove", replica: learner }];
    if (voter === undefined || voters.length < 3) return [];
    if (choice < 0.71) return [{ type: "remove", replica: voter }];
    const second = voters.find((id) => id !== voter);
    if (learner !== undefined)
      return [
        { type: "promote", replica: learner },
        { type: "remove", replica: voter },
      ];
    return voters.length > 3 && second !== undefined
      ? [
          { type: "remove", replica: voter },
          { type: "remove", replica: second },
        ]
      : [];
  }

  /**
   * Prepares a process to join the group, and returns false if it isn't eligible. A former member keeps its
   * disk, and any other process starts with an empty one.
   */
  #admit(host: Host): boolean {
    if (host.stage === "member") return true;
    if (host.stage === "blank" && !this.#environment.knobs.spares.includes(host.name)) return false;
    host.stage = "member";
    host.disk = new Disk(undefined);
    host.note(54, () => `${host.id} waits to be added`);
    host.join();
    return true;
  }

  /** Whether the group can survive the permanent loss of this replica's disk. */
  mayLose(host: Host): boolean {
    const { rules } = this.#environment.checks;
    const { current } = rules;
    if (current?.type !== "stable" || current.voters.length < 3) return false;
    const agree = this.#hosts.every(
      (other) =>
        other.stage !== "member" ||
        !membersOf(current).has(other.id) ||
        rules.inForce(other) === current ||
        JSON.stringify(rules.inForce(other)) === JSON.stringify(current),
    );
    const gone = [...membersOf(current)].some((id) => !this.#hosts.some((other) => other.id === id));
    return agree && !gone && host.stage === "member";
  }
}

function formatOutcome(outcome: Outcome): string {
  return outcome.type === "refused" ? `refused, ${outcome.refusal.type}` : outcome.type;
}

/** Queries and controls the running group during a rolling deployment. */
import { setTimeout as sleep } from "node:timers/promises";
import { Problem } from "../../process/problem.ts";
import type { ClusterView } from "../../src/api/members.ts";
import { type Client, ClientError } from "../../src/client/index.ts";

const POLL_MS = 100;
/** A replica that starts reads its tables first. One that is moved receives all data. */
const WAIT_MS_MAX = 300_000;
/** These statuses mean that the token or its role is wrong. */
const REFUSED: ReadonlySet<number> = new Set([401, 403]);

const NO_LEADER = "no leader is responding";

function isOfLeader({ node_id, leader }: ClusterView): boolean {
  return node_id === leader;
}

/** Calls `look` until it reports no problem. If the time runs out, its last report becomes the error. */
async function untilNothing(look: () => Promise<string | undefined>): Promise<void> {
  for (const deadline = Date.now() + WAIT_MS_MAX; ; await sleep(POLL_MS)) {
    let found: string | undefined;
    try {
      found = await look();
    } catch (error) {
      if (!(error instanceof ClientError) || REFUSED.has(error.status)) throw error;
      found = error.message;
    }
    if (found === undefined) return;
    if (Date.now() > deadline)
      throw new Problem(
        `The cluster did not become healthy within ${WAIT_MS_MAX / 60_000} minutes: ${found}. Fix that before you deploy again.`,
      );
  }
}

export class RunningGroup {
  readonly #client: Client;

  constructor(client: Client) {
    this.#client = client;
  }

  /** Waits for the leader's view. Without a leader any replica answers, and one that takes no part lists no members at all. */
  async view(): Promise<ClusterView> {
    let view = await this.#client.cluster.get();
    if (isOfLeader(view)) return view;
    await untilNothing(async () => {
      view = await this.#client.cluster.get();
      return isOfLeader(view) ? undefined : NO_LEADER;
    });
    return view;
  }

  /**
   * Resolves when every replica takes part and has applied what was committed, so that one of them may fail.
   *
   * @param deployment that these replicas must run
   */
  async healthy(deployment?: string, replicas: readonly string[] = []): Promise<void> {
    await untilNothing(async () => {
      // Wakes an idle group: whether its replicas can work together is seen only when they do.
      await this.#client.tasks.list({ limit: 1 });
      const view = await this.#client.cluster.get();
      if (!isOfLeader(view)) return NO_LEADER;
      const { leader, commit_index, members } = view;
      for (const { node_id } of members) {
        const { status, reason, raft } = await this.#client.health(node_id);
        if (status !== "healthy") return `${node_id} is ${status}: ${String(reason ?? "no reason given")}`;
        if (raft.leader_id !== leader) return `${node_id} isn't following ${leader}`;
        if (Number(raft.applied_index) < Number(commit_index)) return `${node_id} has not caught up`;
        if (!replicas.includes(node_id)) continue;
        if ((await this.#client.status(node_id)).deployment !== deployment)
          return `${node_id} is still running the previous version`;
      }
      return undefined;
    });
  }

  async handOver(to: string): Promise<void> {
    await untilNothing(async () => {
      const { leader } = await this.#client.cluster.transferLeadership(to);
      return leader === to ? undefined : `the leader is ${leader} instead of ${to}`;
    });
  }

  /** Replaces a member by one of the same name at another address. The old one takes part until the new one has all data. */
  async move(node_id: string, address: string): Promise<void> {
    await this.#client.cluster.add({ node_id, address });
    await untilNothing(async () => {
      await this.#client.cluster.promote(node_id);
      return undefined;
    });
  }
}

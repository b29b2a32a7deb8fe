/**
 * Takes a cluster through failures of its replicas, and checks that the dashboard's headline and
 * `troika cluster` give the same verdict, and that a real write bears it out.
 */
import { expect } from "vitest";
import { type Client, createClient } from "../../src/client/index.ts";
import { verdictOf } from "../../src/dashboard/model/verdict.ts";
import { troika } from "../cli/in-process.ts";
import { ClusterController, REPLICAS } from "./cluster-controller.ts";
import { eventually } from "./eventually.ts";

export type Condition = "up" | "stopped" | "isolated" | "frozen";

export interface Row {
  /** The conditions of the leader and its two followers. */
  readonly conditions: readonly [Condition, Condition, Condition];
  readonly idle: boolean;
}

/** A cluster goes idle soon, unless something keeps reading from it. */
export const VERDICT_VARIABLES = {
  SLEEP_AFTER_MS: "1000",
  PROFILE: "balanced",
  PARTITION_DETECTION_MS: "2000",
} as const;
const SETTLE_MS = 30_000;

/** Lists each distinct combination. The order of the two followers makes no difference. */
export function rowsOf(all: readonly Condition[]): readonly Row[] {
  return all.flatMap((leader) =>
    all.flatMap((first, at) =>
      all
        .slice(at)
        .flatMap((second) =>
          [false, true].map((idle): Row => ({ conditions: [leader, first, second], idle })),
        ),
    ),
  );
}

export interface Subject {
  /** The address through which to look. If each replica has its own, it is that of `replica`. */
  urlOf(replica: string): string;
  /** Puts a replica in a condition, and returns the function that undoes this. */
  impose(replica: string, condition: Exclude<Condition, "up">): Promise<() => Promise<void>>;
  readonly isOnHosts: boolean;
}

/** Stops or isolates a replica by injecting a fault. */
export async function injected(
  url: string,
  replica: string,
  condition: Condition,
): Promise<() => Promise<void>> {
  const { fault } = createClient({ url });
  await fault(replica, condition === "stopped" ? "stop" : "isolate");
  return async () => void (await fault(replica, condition === "stopped" ? "start" : "heal"));
}

async function look(client: Client, url: string) {
  const [overview, { output }] = await Promise.all([
    client.overview(),
    troika("cluster", "--json", "--url", url),
  ]);
  const { summary, availability } = JSON.parse(output);
  // These hosts have no backup job, which is no part of their availability.
  const findings = overview.findings.filter(({ code }) => code !== "backup-missing");
  const verdict = verdictOf(
    { overview: { ...overview, findings }, at: Date.now() },
    { failure: undefined, leaderless_ms: 0 },
  );
  return { ...verdict, summary: String(summary), state: availability?.state, asleep: overview.asleep };
}

export async function checkVerdict(subject: Subject, { conditions, idle }: Row): Promise<void> {
  const group = new ClusterController(subject.urlOf(REPLICAS[0]));
  await eventually("the cluster has recovered", () => group.client.tasks.list({ limit: 1 }), SETTLE_MS);
  await group.client.events.append({ Critical: { Noted: {} } });
  await group.ready();
  const leader = await group.leader();
  const names = [leader, ...REPLICAS.filter((name) => name !== leader)];
  const url = subject.urlOf(
    names[
      conditions.includes("up") ? conditions.indexOf("up") : conditions.findIndex((one) => one !== "frozen")
    ] ?? leader,
  );
  const client = createClient({ url });
  const isAsleep = async () => (await client.overview()).replicas.every((one) => "role" in one && one.asleep);
  if (idle) await eventually("the cluster is idle", isAsleep, SETTLE_MS);
  const read = () => void client.tasks.list({ limit: 1, retry_for_ms: 0 }).catch(() => {});
  if (!idle) await client.tasks.list({ limit: 1 });
  const traffic = idle ? undefined : setInterval(read, 300);
  const undo: (() => Promise<void>)[] = [];
  try {
    for (const [at, condition] of conditions.entries())
      if (condition !== "up") undo.push(await subject.impose(names[at] ?? "", condition));
    const up = conditions.filter((condition) => condition === "up").length;
    const write = (retryForMs: number) =>
      client.events.append({ Critical: { Noted: {} } }, { retry_for_ms: retryForMs });
    const check = () => troika("cluster", "--check", "--url", url);
    if (conditions.every((condition) => condition === "stopped" || condition === "frozen")) {
      // No replica can describe the cluster, so the CLI fails with the error of the last one that it tried.
      const seen = { overview: await client.overview(), at: Date.now() };
      expect(verdictOf(seen, { failure: undefined, leaderless_ms: 0 }).headline).toBe("No quorum");
      await Promise.all([
        expect(check()).rejects.toThrow(/stopped|not responding/),
        expect(write(0)).rejects.toThrow(),
      ]);
      return;
    }
    if (up < 2) {
      // Don't wait for this verdict, because it must be right from the first look.
      expect(await look(client, url)).toMatchObject({
        mood: "bad",
        headline: "No quorum",
        state: "no-quorum",
        summary: expect.stringMatching(/^unhealthy/),
      });
      await Promise.all([expect(check()).rejects.toThrow("unhealthy"), expect(write(0)).rejects.toThrow()]);
      return;
    }
    // A quorum may need an election first, and on hosts a failure can wake an idle cluster.
    const seen = await eventually(
      "both verdicts have settled",
      async () => {
        const now = await look(client, url);
        const isSettled = now.mood !== "busy" && ["available", "idle"].includes(now.state);
        return isSettled && now.summary.startsWith(up === 3 ? "healthy" : "degraded") && now;
      },
      SETTLE_MS,
    );
    if (idle && !subject.isOnHosts) {
      expect(seen).toMatchObject({ state: "idle", asleep: true, detail: expect.stringContaining("since") });
      expect(seen.headline).toMatch(up === 3 ? /^Idle$/ : /^Idle, but coordinator-/);
      expect(seen.summary).not.toContain("accepts writes");
    } else {
      expect(seen.state).toBe("available");
      expect(seen.headline).toBe(up === 3 ? "Healthy" : "Available, but cannot tolerate another failure");
    }
    if (up < 3) await expect(check()).rejects.toThrow("degraded");
    await write(SETTLE_MS);
  } finally {
    clearInterval(traffic);
    for (const step of undo.reverse()) await step();
  }
}

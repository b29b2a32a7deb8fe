import { expect, test } from "vitest";
import { urgent } from "../../src/api/findings/finding.ts";
import type { CircuitOverview, Overview } from "../../src/api/overview.ts";
import { type OwnBlockers, verdictOf } from "../../src/dashboard/model/verdict.ts";
import { absent, overviewOf, replica } from "./overviews.ts";

const AT = Date.parse("2026-12-17T12:00:00.000Z");

function verdict(more: Partial<Overview>, leaderlessMs = 0) {
  return verdictOf(
    { overview: overviewOf(more), at: AT },
    { failure: undefined, leaderless_ms: leaderlessMs },
  );
}

const unreachable = { code: "unreachable", status: 0, message: "no answer" } as const;

/** Overrides for a cluster with no leader, which clear the fields that only a leader knows. */
const noLeader = {
  leader: undefined,
  leader_since: undefined,
  failures_tolerated_now: undefined,
} as unknown as Partial<Overview>;

test("shows Connecting before the first response, and No connection if the request fails", () => {
  expect(verdictOf(undefined, { failure: undefined, leaderless_ms: 0 }).headline).toBe("Connecting");
  expect(verdictOf(undefined, { failure: unreachable, leaderless_ms: 0 })).toEqual({
    mood: "bad",
    headline: "No connection",
    detail: "The server is not responding. Trying again.",
  });
});

test("shows the age of the data when the server stops responding", () => {
  const { headline, detail } = verdictOf(
    { overview: overviewOf(), at: AT },
    { failure: unreachable, leaderless_ms: 0 },
  );
  expect(headline).toBe("No connection");
  expect(detail).toContain(`This is the state as of ${new Date(AT).toLocaleTimeString()}.`);
});

test("an error response isn't reported as a lost connection", () => {
  const seen = { overview: overviewOf(), at: AT };
  const limited = { code: "rate-limited", status: 429, message: "too many requests" } as const;
  expect(verdictOf(seen, { failure: limited, leaderless_ms: 0 })).toMatchObject({
    mood: "warning",
    headline: "Too many requests",
    detail: expect.stringContaining("it refreshes less often"),
  });
  const broken = { code: "internal", status: 500, message: "an unexpected error" } as const;
  expect(verdictOf(undefined, { failure: broken, leaderless_ms: 0 })).toMatchObject({
    headline: "The server reports an error",
    detail: "An unexpected error.",
  });
});

test.each(["misconfigured", "version-unknown", "replica-failed", "state-differs"])(
  "%s: shows the replica's own message",
  (problem) => {
    const replicas = [replica(1), replica(2), absent(3, problem, "REPLICAS differs")];
    expect(verdict({ replicas, failures_tolerated_now: 0 })).toEqual({
      mood: "bad",
      headline: "coordinator-3 cannot participate",
      detail: "REPLICAS differs",
    });
  },
);

test("a cluster that hasn't bootstrapped yet shows which replica it is waiting for", () => {
  const waiting = [absent(1, "not-founded"), absent(2, "not-founded")];
  const third = absent(3, "replica-unreachable");
  expect(verdict({ ...noLeader, replicas: [...waiting, third] })).toEqual({
    mood: "busy",
    headline: "Starting for the first time",
    detail: "The others are waiting for coordinator-3.",
  });
  expect(verdict({ ...noLeader, replicas: [...waiting, absent(3, "not-founded")] }).detail).toBe(
    "The replicas are looking for each other.",
  );
});

test("lost storage takes priority over the resulting loss of fault tolerance", () => {
  const replicas = [replica(1), replica(2), absent(3, "storage-lost")];
  expect(verdict({ replicas, failures_tolerated_now: 0 }).headline).toBe(
    "coordinator-3 has lost its storage",
  );
});

test("names a replica whose storage is damaged, and quotes the damage", () => {
  const detail = "a row of records_0 doesn't match its checksum";
  const replicas = [replica(1), replica(2), { ...absent(3, "storage-damaged"), detail }];
  expect(verdict({ replicas, failures_tolerated_now: 0 })).toMatchObject({
    mood: "bad",
    headline: "coordinator-3 has damaged storage",
    detail,
  });
});

test("an idle cluster is shown as idle, even without a known leader", () => {
  expect(verdict({ ...noLeader, asleep: true })).toMatchObject({ mood: "idle", headline: "Idle" });
  const replicas = [...[1, 2, 3, 4].map((number) => replica(number)), absent(5, "replica-stopped")];
  expect(verdict({ asleep: true, replicas })).toMatchObject({
    mood: "warning",
    headline: "Idle, but coordinator-5 does not participate",
  });
  const appliedAt = new Date(AT - 60_000).toISOString();
  const time = new Date(AT - 60_000).toLocaleTimeString(undefined, { timeStyle: "short" });
  expect(verdict({ asleep: true, applied_at: appliedAt }).detail).toContain(`Nothing to do since ${time}, `);
});

test("a leaderless cluster shows an election at first, and then No quorum", () => {
  expect(verdict(noLeader, 300)).toMatchObject({ mood: "busy", headline: "Electing a leader" });
  const { headline, detail } = verdict(noLeader, 6_000);
  expect(headline).toBe("No quorum");
  expect(detail).toContain("they have not elected a leader");
});

test("shows No quorum immediately if too few replicas respond, and how many more are needed", () => {
  const stopped = [absent(2, "replica-stopped"), absent(3, "replica-unreachable")];
  expect(verdict({ ...noLeader, replicas: [replica(1), ...stopped] }, 0)).toEqual({
    mood: "bad",
    headline: "No quorum",
    detail:
      "1 of 3 replicas are responding, so there is no leader. Nothing is lost, but nothing can be written until 1 more replica responds. This page shows what coordinator-1 knows, up to log entry 100.",
  });
  const all = [absent(1, "replica-stopped"), ...stopped];
  expect(verdict({ ...noLeader, quorum: undefined, replicas: all } as Partial<Overview>).detail).toContain(
    "until 2 more replicas respond",
  );
});

test("an idle cluster shows No quorum if all followers have stopped, even though it still has a leader", () => {
  const replicas = [
    replica(1, { role: "leader" }),
    absent(2, "replica-stopped"),
    absent(3, "replica-stopped"),
  ];
  const seen = overviewOf({ replicas, failures_tolerated_now: -1 });
  expect(verdictOf({ overview: seen, at: AT }, { failure: undefined, leaderless_ms: 0 })).toMatchObject({
    headline: "No quorum",
    detail: expect.stringContaining("1 of 3 replicas are responding, so there is no leader."),
  });
});

test("explains why the cluster can't tolerate another failure, and what to do", () => {
  const degraded = "coordinator-3 is a learner: promote it";
  expect(verdict({ degraded, failures_tolerated_now: 0 })).toEqual({
    mood: "warning",
    headline: "Available, but cannot tolerate another failure",
    detail: "coordinator-3 is a learner: promote it.",
  });
  expect(verdict({ degraded, asleep: true })).toMatchObject({
    mood: "warning",
    headline: `Idle, but ${degraded}`,
  });
});

test("warns about tasks whose circuit has no worker", () => {
  const circuits = {
    merkle: { waiting: 9, leased: 1, provers: 1, slots: 1 },
    semaphore: { waiting: 41, leased: 0, provers: 0, slots: 0 },
    range: { waiting: 0, leased: 0, provers: 0, slots: 0 },
  };
  for (const asleep of [false, true])
    expect(verdict({ circuits, asleep })).toEqual({
      mood: "warning",
      headline: "No worker for semaphore",
      detail: "41 tasks are waiting. Connect a worker that supports this circuit.",
    });
});

test("warns about a worker that fails all its tasks, even while the cluster is idle", () => {
  const failingWorkers = [{ worker_id: "pool-c", failures: 12 }];
  for (const asleep of [false, true])
    expect(verdict({ failing_workers: failingWorkers, asleep })).toEqual({
      mood: "warning",
      headline: "pool-c failed all recent tasks",
      detail: "Its page shows the last error. Repair or drain it.",
    });
});

test("the headline shows the urgent problem, or else the one that blocks the most tasks", () => {
  const repair = { worker_id: "gpu.block", error: "exit-1: no CUDA device" };
  const block = { waiting: 180, leased: 1, provers: 1, slots: 1, repair };
  const headlineWith = (other: CircuitOverview, more: Partial<Overview> = {}) =>
    verdict({ circuits: { other, block }, ...more }).headline;
  const alone = { waiting: 1, leased: 0, provers: 0, slots: 0 };
  expect(verdict({ circuits: { other: alone, block } })).toEqual({
    mood: "warning",
    headline: "181 tasks are waiting for a repair",
    detail:
      "Every worker for block is failing. The last error on gpu.block: exit-1: no CUDA device. No worker for other.",
  });
  expect(headlineWith(alone, { asleep: true })).toBe("181 tasks are waiting for a repair");
  expect(verdict({ circuits: { block }, degraded: "coordinator-3 is down" })).toMatchObject({
    headline: "Available, but cannot tolerate another failure",
    also: { headline: "181 tasks are waiting for a repair" },
  });
  expect(headlineWith({ ...alone, waiting: 182 })).toBe("181 tasks are waiting for a repair");
  const picky = { ...alone, waiting: 500, unmatched: 182, slots: 1 };
  expect(verdict({ circuits: { other: alone, picky } }).headline).toBe("No worker matches 182 tasks");
});

test("a pause hides no urgent finding", () => {
  const circuits = { held: { waiting: 1, leased: 0, provers: 0, slots: 0, paused: true as const } };
  expect(verdict({ circuits, failing_circuits: ["vote"] })).toMatchObject({
    headline: "Every recent vote task has failed",
    detail: expect.stringMatching(/This ends with its next proof.* held is paused\.$/),
  });
  const overview = overviewOf({ circuits }, [urgent("backup-overdue", "cluster", "the backup is overdue")]);
  expect(verdictFor(overview)).toMatchObject({
    headline: "1 problem needs attention",
    detail: "The backup is overdue. held is paused.",
  });
});

test("one urgent finding doesn't hide another", () => {
  const overview = overviewOf({ file_store_error: "403", failing_circuits: ["vote"] }, [
    urgent("backup-overdue", "cluster", "the backup is overdue"),
  ]);
  expect(verdictFor(overview)).toMatchObject({
    headline: "Files cannot be stored or read",
    detail: expect.stringMatching(/The backup is overdue\. Every recent vote task has failed\.$/),
  });
});

test("doesn't ask for a worker if a connected pool can't load the circuit", () => {
  const circuits = { vote: { waiting: 1, leased: 0, provers: 0, slots: 0, unable_pools: 1 } };
  expect(verdict({ circuits })).toMatchObject({
    headline: "No worker for vote: 1 pool reports a problem",
    detail: "1 task is waiting. The list of workers says why.",
  });
});

test("a pause doesn't hide a lost pool", () => {
  const none = { leased: 0, provers: 0, slots: 0 };
  const circuits = {
    held: { ...none, waiting: 2, paused: true as const },
    gpu: { ...none, waiting: 1, lost_pools: 1 },
  };
  expect(verdict({ circuits })).toMatchObject({
    headline: "held is paused",
    detail:
      "2 tasks are waiting until an operator resumes it under Circuits. No worker for gpu: 1 pool was lost.",
  });
});

test("doesn't warn about a missing worker for tasks that are scheduled for later", () => {
  const circuits = { semaphore: { waiting: 1, delayed: 1, leased: 0, provers: 0, slots: 0 } };
  const tasks = { scheduled: 1, pending: 0 } as Overview["tasks"];
  expect(verdict({ circuits, tasks }).headline).toBe("Healthy");
});

test("summarizes several circuits that have no worker", () => {
  const circuits = {
    credential: { waiting: 1, leased: 0, provers: 0, slots: 0 },
    semaphore: { waiting: 2, leased: 0, provers: 0, slots: 0 },
  };
  expect(verdict({ circuits })).toMatchObject({
    headline: "No worker for semaphore and 1 other circuit",
    detail: "3 tasks are waiting. Connect a worker that supports these circuits.",
  });
});

test("a healthy cluster shows its leader and fault tolerance", () => {
  expect(verdict({})).toEqual({
    mood: "good",
    headline: "Healthy",
    detail: "coordinator-1 has been the leader for 3 h. The cluster still works if 1 of 3 replicas fails.",
  });
});

test("one stopped replica of five is named, along with how many more may fail", () => {
  const replicas = [replica(1, { role: "leader" }), ...[2, 3, 4].map((nth) => replica(nth))];
  expect(verdict({ replicas: [...replicas, absent(5, "replica-stopped")], voters: 5, quorum: 3 })).toEqual({
    mood: "warning",
    headline: "coordinator-5 is stopped",
    detail: "The cluster still works if 1 more replica fails.",
  });
});

test("neither idleness nor a waiting task hides how many more of five replicas may fail", () => {
  const up = [replica(1, { role: "leader" }), ...[2, 3, 4].map((nth) => replica(nth))];
  const five = { replicas: [...up, absent(5, "replica-stopped")], voters: 5, quorum: 3 };
  const circuits = { merkle: { waiting: 1, leased: 0, provers: 0, slots: 0 } };
  expect(verdict({ ...five, asleep: true }).detail).toContain("if 1 more replica fails");
  expect(verdict({ ...five, circuits }).headline).toBe("coordinator-5 is stopped");
});

test.each([false, true])("the headline isn't green while any finding is urgent (idle: %s)", (asleep) => {
  const stalled = urgent("finished-queue-stalled", "cluster", "sending to the FINISHED Queue keeps failing");
  expect(verdict({ asleep, findings: [stalled] })).toEqual({
    mood: "warning",
    headline: "1 problem needs attention",
    detail: "Sending to the FINISHED Queue keeps failing.",
  });
  expect(verdict({ asleep, failing_circuits: ["vote"] }).headline).toBe("Every recent vote task has failed");
});

test("a single replica is healthy, although it can't tolerate a failure", () => {
  const replicas = [replica(1, { role: "leader" })];
  expect(verdict({ replicas, voters: 1, quorum: 1, failures_tolerated_now: 0 })).toMatchObject({
    headline: "Healthy",
    detail: expect.stringContaining("There is only one replica, so the cluster cannot tolerate a failure."),
  });
});

test("a replica's own dashboard reports that replica's status", () => {
  const own = replica(3, { detail: "isolated from its peers" });
  const view = { replicas: [own], failures_tolerated_now: -1 };
  expect(verdict(view)).toEqual({
    mood: "good",
    headline: "coordinator-3 is participating",
    detail: "This page shows only the view of coordinator-3. coordinator-1 is the leader.",
  });
  expect(verdict({ ...view, ...noLeader })).toEqual({
    mood: "bad",
    headline: "coordinator-3 cannot find a leader",
    detail: "isolated from its peers",
  });
  const stopped = absent(3, "replica-stopped", "stopped by an operator");
  const unknown = { ...noLeader, voters: undefined, quorum: undefined } as unknown as Partial<Overview>;
  expect(verdict({ ...unknown, replicas: [stopped] }).headline).toBe("coordinator-3 is stopped");
});

const verdictFor = (overview: Overview) =>
  verdictOf({ overview, at: 0 }, { failure: undefined, leaderless_ms: 0 });

test("an idle self-hosted cluster is shown as healthy", () => {
  const replicas = [1, 2, 3].map((nth) =>
    replica(nth, { asleep: true, address: `https://10.0.0.${nth}:9443` }),
  );
  expect(verdictFor(overviewOf({ asleep: true, replicas }))).toMatchObject({
    mood: "good",
    headline: "Healthy",
  });
});

test("an outage of the bucket is not reported as rejected tasks", () => {
  const fileStoreError = "coordinator-1 cannot use its bucket (503)";
  expect(verdictFor(overviewOf({ file_store_error: fileStoreError }))).toEqual({
    mood: "bad",
    headline: "Files cannot be stored or read",
    detail: `${fileStoreError}. This affects tasks with files, and pools that need a circuit's keys.`,
  });
});

test("a follower that still names a stopped leader doesn't make the cluster healthy", () => {
  const replicas = [absent(1, "replica-stopped"), absent(2, "replica-stopped"), replica(3, { asleep: true })];
  expect(verdict({ replicas, failures_tolerated_now: undefined }).headline).toBe("No quorum");
});

test("an unknown tolerance isn't taken for zero", () => {
  expect(verdict({ failures_tolerated_now: undefined }).headline).toBe("Electing a leader");
});

test("an idle cluster whose replicas are cut off from each other has no quorum", () => {
  const fault = { isolated: true, delay_ms: 0, drop_rate: 0 };
  const replicas = [replica(1, { role: "leader" }), replica(2, { fault }), replica(3, { fault })];
  expect(verdict({ replicas, asleep: true })).toMatchObject({
    headline: "No quorum",
    detail: expect.stringContaining("1 of 3 replicas can vote"),
  });
});

test.each<[string, Partial<CircuitOverview>]>([
  ["merkle is paused", { paused: true, provers: 1, slots: 1 }],
  ["No worker for merkle: 2 pools are draining", { draining_pools: 2 }],
  ["No worker for merkle: 1 pool is draining and 1 pool was lost", { draining_pools: 1, lost_pools: 1 }],
])("the headline names what keeps tasks waiting: %s", (headline, load) => {
  const circuits = { merkle: { waiting: 4, leased: 0, provers: 0, slots: 0, ...load } };
  for (const asleep of [false, true]) expect(verdict({ circuits, asleep }).headline).toBe(headline);
});

test("a broken replica doesn't hide what keeps tasks waiting", () => {
  const replicas = [replica(1), replica(2), absent(3, "storage-lost")];
  const circuits = { merkle: { waiting: 4, leased: 0, provers: 0, slots: 0 } };
  expect(verdict({ replicas, circuits, failures_tolerated_now: 0 })).toMatchObject({
    headline: "coordinator-3 has lost its storage",
    also: { headline: "No worker for merkle" },
  });
});

test("for a token that sees only its own tasks, the headline is about those", () => {
  const seen = { overview: overviewOf({ asleep: true, sees_all: false }), at: AT };
  const verdictWith = (own: OwnBlockers) => verdictOf(seen, { failure: undefined, leaderless_ms: 0, own });
  expect(verdictWith([{ kind: "paused", circuit: "job", tasks: 1 }]).headline).toBe("job is paused");
  expect(verdictWith([]).detail).not.toContain("Nothing to do");
  expect(verdictWith("loading").headline).toBe("Loading your tasks");
  expect(verdictWith("failed").headline).toBe("Your tasks can't be loaded");
});

test("names the replicas that are cut off", () => {
  const fault = { isolated: true, delay_ms: 0, drop_rate: 0 };
  const replicas = [replica(1, { role: "leader" }), replica(2, { fault }), replica(3, { fault })];
  expect(verdict({ replicas }).detail).toContain("coordinator-2 and coordinator-3 are cut off.");
});

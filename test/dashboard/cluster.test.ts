import { expect, test } from "vitest";
import { leaderOf } from "../../src/api/availability.ts";
import { curl } from "../../src/dashboard/model/curl.ts";
import { type Drill, drillSteps, provingSummary } from "../../src/dashboard/model/drill.ts";
import { memberCommands } from "../../src/dashboard/model/member-commands.ts";
import { describeFaults, lagOf, logParts, replicaState } from "../../src/dashboard/model/replica.ts";
import { absent, overviewOf, replica } from "./overviews.ts";

const begun: Drill = {
  kind: "stop",
  leader: "coordinator-2",
  proving: new Set(),
  accepted: new Set(),
};

test("a drill's steps are listed in chronological order", () => {
  const ended: Drill = {
    ...begun,
    next: { leader: "coordinator-3", term: 8, at_ms: 372 },
    writable: { at_ms: 341, resolution_ms: 40 },
  };
  expect(drillSteps(ended)).toEqual([
    { at_ms: 0, text: "coordinator-2 is stopped" },
    { at_ms: 341, text: "Writes resumed (± 40 ms)" },
    { at_ms: 372, text: "coordinator-3 is the leader, term 8" },
  ]);
  expect(drillSteps(begun)).toHaveLength(1);
});

test("a drill counts in-progress proofs only once the new leader has accepted them", () => {
  expect(provingSummary(begun)).toBeUndefined();
  const proving = new Set(["a", "b"]);
  const after = (...accepted: readonly string[]) =>
    provingSummary({ ...begun, proving, accepted: new Set(accepted) });
  expect(after("other")).toBe("2 proofs were in progress. The new leader has accepted 0 so far.");
  expect(after("a")).toBe("2 proofs were in progress. The new leader has accepted 1 so far.");
  expect(after("a", "b", "other")).toBe("2 proofs were in progress. The new leader has accepted both.");
});

test("lag is the number of entries by which a replica trails the leader", () => {
  const slow = replica(3, { last: 90 });
  expect(lagOf(slow, overviewOf())).toBe(10);
  expect(lagOf(slow, overviewOf({ replicas: [absent(1, "replica-stopped"), slow] }))).toBeUndefined();
});

test("all replicas' logs are drawn on the same scale", () => {
  const whole = replica(1, { first: 1, checkpoint: 50, commit: 90, last: 100 });
  const compacted = replica(2, { first: 61, checkpoint: 80, commit: 80, last: 80 });
  const all = [whole, compacted, absent(3, "replica-stopped")];
  expect(logParts(whole, all)).toEqual({ before: 0, checkpoint: 0.5, committed: 0.4, uncommitted: 0.1 });
  expect(logParts(compacted, all)).toEqual({ before: 0.6, checkpoint: 0.2, committed: 0, uncommitted: 0 });
});

test("an empty log is drawn with zero-width segments", () => {
  const empty = replica(1, { first: 1, checkpoint: 0, commit: 0, last: 0 });
  expect(logParts(empty, [empty])).toEqual({ before: 0, checkpoint: 0, committed: 0, uncommitted: 0 });
});

test("describes a replica's state and its injected faults", () => {
  const all = overviewOf();
  expect(replicaState(absent(1, "replica-stopped"), all)).toBe("stopped");
  expect(replicaState(absent(1, "replica-unreachable"), all)).toBe("unreachable");
  expect(replicaState(replica(1, { role: "candidate" }), all)).toBe("candidate");
  const fault = { isolated: false, delay_ms: 0, drop_rate: 0 };
  expect(describeFaults(replica(1, { fault }))).toBeUndefined();
  expect(describeFaults(replica(1, { fault: { ...fault, delay_ms: 200, drop_rate: 0.1 } }))).toBe(
    "Messages take 200 ms longer, 10% of messages are dropped",
  );
  expect(describeFaults(replica(1, { fault: { ...fault, isolated: true } }))).toBe(
    "Cut off from the other replicas",
  );
});

test("an idle replica is shown as the leader only while a quorum responds", () => {
  const idle = replica(1, { role: "leader", asleep: true });
  const followers = [2, 3].map((number) => replica(number, { asleep: true }));
  const all = overviewOf({ asleep: true, replicas: [idle, ...followers] });
  expect([leaderOf(all), replicaState(idle, all)]).toEqual(["coordinator-1", "leader"]);
  const stopped = [2, 3].map((number) => absent(number, "replica-stopped"));
  const alone = overviewOf({ replicas: [idle, ...stopped], failures_tolerated_now: -1 });
  expect([leaderOf(alone), replicaState(idle, alone)]).toEqual([undefined, "answers"]);
  const { leader: _, ...restarted } = all;
  expect(replicaState(idle, restarted)).toBe("idle");
  // An overview that lists only one replica says nothing about the others, so that replica is still shown as
  // the leader.
  const own = overviewOf({ replicas: [idle] });
  expect([leaderOf(own), replicaState(idle, own)]).toEqual(["coordinator-1", "leader"]);
});

test("a curl command is shell-quoted and never includes the token", () => {
  expect(curl({ url: "http://x/readyz", token: false })).toBe("curl 'http://x/readyz'");
  expect(curl({ method: "POST", url: "http://x/a", body: { name: "it's" }, token: true })).toBe(
    `curl -X POST 'http://x/a' -H "Authorization: Bearer $TROIKA_TOKEN" -H 'Content-Type: application/json' -d '{"name":"it'\\''s"}'`,
  );
});

test("a curl command keeps backslashes outside its quotes, where fish would treat them as escapes", () => {
  expect(curl({ url: "http://x/\\'; echo", token: false })).toBe(String.raw`curl 'http://x/'\\''\''; echo'`);
});

test("membership commands use the next replica name, and ask for an address if the cluster is self-hosted", () => {
  expect(memberCommands("https://x", [replica(1), replica(4)])).toEqual({
    add: "troika cluster add coordinator-5 --url 'https://x'",
    promote: "troika cluster promote coordinator-5 --url 'https://x'",
    remove: "troika cluster remove coordinator-4 --url 'https://x'",
  });
  expect(memberCommands("https://x", [replica(1, { address: "https://10.0.0.1:9443" })]).invite).toBe(
    "sudo troika hosts invite coordinator-2=https://ADDRESS:9443 --out coordinator-2",
  );
  expect(memberCommands("https://x", [replica(1, { address: "REPLICA_2" })]).add).not.toContain("--address");
  expect(memberCommands("https://x", [replica(1, { address: "https://10.0.0.1:9443" })]).add).toBe(
    "troika cluster add coordinator-2 --address URL_OF_ITS_HOST --url 'https://x'",
  );
});

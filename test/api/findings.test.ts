import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { FINDING_CODES, notice, urgent } from "../../src/api/findings/finding.ts";
import { findingsOf, WORKER_WAIT_MS_MAX } from "../../src/api/findings/list.ts";
import type { CircuitOverview, Overview } from "../../src/api/overview.ts";
import { absent, overviewOf, replica } from "../dashboard/overviews.ts";

const NOW = Date.parse(overviewOf().now);

function waiting(ms: number, more: Partial<CircuitOverview> = {}): Partial<Overview> {
  const since = new Date(NOW - ms).toISOString();
  return {
    circuits: { vote: { waiting: 1, waiting_since: since, leased: 0, provers: 0, slots: 0, ...more } },
  };
}

const found = (more: Partial<Overview>) =>
  overviewOf(more).findings.map(({ title, urgent }) => [title, urgent]);

test("a healthy cluster has no findings", () => {
  expect(found({})).toEqual([]);
});

test.each<[title: string, isUrgent: boolean, Partial<Overview>]>([
  ["1 vote task is waiting", false, waiting(WORKER_WAIT_MS_MAX - 1)],
  ["1 vote task is waiting", true, waiting(WORKER_WAIT_MS_MAX)],
  ["1 vote task matches no worker", true, waiting(WORKER_WAIT_MS_MAX, { slots: 1, unmatched: 1 })],
  ["1 vote task is waiting for a repair", true, waiting(0, { slots: 1, repair: { worker_id: "w" } })],
  ["vote is paused", false, waiting(WORKER_WAIT_MS_MAX, { paused: true })],
  ["The file store is unavailable", true, { file_store_error: "403" }],
  ["New tasks are being rejected", true, { refusals: ["the backlog is full"] }],
  ["w failed all recent tasks", true, { failing_workers: [{ worker_id: "w", failures: 10 }] }],
  ["1 pool was lost", false, { fleet: { pools: 1, lost_pools: 1, slots: 1, busy: 0 } }],
])("%s (urgent: %s)", (title, isUrgent, more) => {
  expect(found(more)).toEqual([[title, isUrgent]]);
});

test("tasks that wait behind others for a busy worker are no finding", () => {
  expect(found(waiting(2 * WORKER_WAIT_MS_MAX, { slots: 1, leased: 1 }))).toEqual([]);
});

test.each([
  ["0.15.0", ["The upgrade skips a release"]],
  [undefined, ["The upgrade skips a release"]],
  ["0.16.3", []],
])("a replica of %s beside one of 0.17.0", (version, titles) => {
  const old = version === undefined ? {} : { version };
  const replicas = [
    replica(1, { role: "leader", ...old }),
    replica(2, old),
    replica(3, { version: "0.17.0" }),
  ];
  expect(found({ replicas })).toEqual(titles.map((title) => [title, true]));
});

test("an absent replica is reported once, and urgent findings come first", () => {
  const replicas = [replica(1, { role: "leader" }), replica(2), absent(3, "replica-unreachable")];
  const warnings = [
    notice("not-finalized", "cluster", "reworded"),
    urgent("replica-silent", "coordinator-3", "reworded"),
    urgent("replica-silent", "coordinator-2", "reworded"),
  ];
  expect(findingsOf(overviewOf({ replicas }), warnings)).toMatchObject([
    { code: "replica-down", subject: "coordinator-3", urgent: true },
    { code: "replica-silent", subject: "coordinator-2", urgent: true },
    { code: "not-finalized", urgent: false },
  ]);
});

test("the reference lists every code", () => {
  const page = readFileSync(new URL("../../docs/reference/health.md", import.meta.url), "utf8");
  const [, section = ""] = /## What needs attention(.*?)\n## /s.exec(page) ?? [];
  const listed = Array.from(section.matchAll(/^\| `([a-z-]+)` \|/gm), ([, code]) => code);
  expect(listed).toEqual(FINDING_CODES);
});

test("tasks may wait for a worker as long as the alert allows", () => {
  const alerts = readFileSync(new URL("../../deploy/alerts.yml", import.meta.url), "utf8");
  const [, minutes] = /alert: TroikaCircuitHasNoWorker.*?for: (\d+)m/s.exec(alerts) ?? [];
  expect(Number(minutes) * 60_000).toBe(WORKER_WAIT_MS_MAX);
});

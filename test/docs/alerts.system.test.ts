/**
 * Tests the alert rules against synthetic series with promtool. Each alert must fire once it has exceeded its
 * threshold for its duration, and must not fire below the threshold. test/cluster/metrics.test.ts checks that
 * Troika actually exports these metrics.
 */
import { execFile, spawnSync } from "node:child_process";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { describe, expect, test } from "vitest";
import { type Case, cases, INTERVAL_S } from "./alert-cases.ts";

const RULES = fileURLToPath(new URL("../../deploy/alerts.yml", import.meta.url));

/** The time of the last evaluation. By then, every alert's `for` duration has elapsed. */
const LAST_S = 1_300;

/** Groups cases that have no metric in common, so that they can share one promtool test. */
function together(all: readonly Case[]): readonly (readonly Case[])[] {
  const metrics = ({ series, without = "" }: Case) => [
    without,
    ...Object.keys(series).map((name) => name.replace(/\{.*/, "")),
  ];
  const groups: Case[][] = [];
  for (const one of all) {
    const own = metrics(one);
    const group = groups.find(
      (others) => !others.flatMap(metrics).some((name) => name !== "" && own.includes(name)),
    );
    if (group === undefined) groups.push([one]);
    else group.push(one);
  }
  return groups;
}

/** Builds the promtool assertions for how many alerts are firing at each point in time. */
function expectations({ alert, after_s, alerts = 1, last_s = LAST_S }: Case): readonly object[] {
  const at = (seconds: number, firing: number) => ({
    expr: `count(ALERTS{alertname="${alert}",alertstate="firing"}) or vector(0)`,
    eval_time: `${seconds}s`,
    exp_samples: [{ labels: "{}", value: firing }],
  });
  if (after_s === undefined) return [at(last_s, 0)];
  const before = after_s === 0 ? [] : [at(after_s - INTERVAL_S, 0)];
  return [...before, at(after_s, alerts), at(last_s, alerts)];
}

/** Converts a group of cases to promtool's test format. We can write it as JSON, which is valid YAML. */
function ruleTest(group: readonly Case[]): object {
  const all = group.flatMap(({ series }) => Object.entries(series));
  return {
    name: group.map(({ alert, when }) => `${alert}: ${when}`).join("; "),
    interval: `${INTERVAL_S}s`,
    input_series: all.map(([series, values]) => ({
      series,
      values: typeof values === "string" ? values : `${values[0]}+${values[1] ?? 0}x${LAST_S / INTERVAL_S}`,
    })),
    promql_expr_test: group.flatMap(expectations),
  };
}

test("every alert has a case in which it fires and one in which it does not", async () => {
  const names = Array.from((await readFile(RULES, "utf8")).matchAll(/alert: (\w+)/g), ([, name]) => name);
  const firing = new Set(cases.filter(({ after_s }) => after_s !== undefined).map(({ alert }) => alert));
  const quiet = new Set(cases.filter(({ after_s }) => after_s === undefined).map(({ alert }) => alert));
  expect([...firing].toSorted()).toEqual(names.toSorted());
  expect([...quiet].toSorted()).toEqual(names.toSorted());
});

const promtool = spawnSync("promtool", ["--version"]).error === undefined;
describe.skipIf(!promtool)(
  "promtool (skipped unless installed, e.g. from Debian's prometheus package)",
  () => {
    test("the rules are valid", () => {
      const { status, stdout, stderr } = spawnSync("promtool", ["check", "rules", RULES], {
        encoding: "utf8",
      });
      expect([status, stderr]).toEqual([0, ""]);
      expect(stdout).toMatch(/SUCCESS: \d+ rules found/);
    });

    // Cases that span hours are evaluated less often, because each evaluation runs every rule.
    test.for([
      ["minutes", INTERVAL_S, cases.filter(({ last_s }) => last_s === undefined)],
      ["hours", 10 * INTERVAL_S, cases.filter(({ last_s }) => last_s !== undefined)],
    ] as const)(
      "each alert fires at the expected time, and only in the cases where it should: %s",
      async ([, everyS, chosen]) => {
        const directory = await mkdtemp(join(tmpdir(), "troika-alerts-"));
        try {
          const file = join(directory, "cases.json");
          const content = {
            rule_files: [RULES],
            evaluation_interval: `${everyS}s`,
            tests: together(chosen).map(ruleTest),
          };
          await writeFile(file, JSON.stringify(content));
          const { stdout } = await promisify(execFile)("promtool", ["test", "rules", file]);
          expect(stdout).toContain("SUCCESS");
        } finally {
          await rm(directory, { recursive: true, force: true });
        }
      },
    );
  },
);

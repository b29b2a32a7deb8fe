/**
 * Derives findings from the sentences of a 0.17.0 router or replica, which sends no codes. No other code decides
 * anything by a finding's text. Delete this file once 0.17.0 is no longer the previous release.
 */
import type { Overview, OverviewFacts } from "../overview.ts";
import { CLUSTER, type Finding, type FindingCode, notice, urgent } from "./finding.ts";
import { findingsOf } from "./list.ts";

/** The warnings that aren't urgent, by their first clause. */
const NOTICES: ReadonlyMap<string | undefined, FindingCode> = new Map([
  ["the cluster has only one voter", "one-voter"],
  ["the upgrade is not finalized", "not-finalized"],
  ["the bucket has versioning enabled", "bucket-keeps-versions"],
]);
const FILE_OUTAGE = "their files cannot be stored or read: ";

export function classifiedWarnings({
  warnings,
  unresponsive = {},
}: Pick<Overview, "warnings" | "unresponsive">): readonly Finding[] {
  return warnings.map((text) => {
    const silent = Object.keys(unresponsive).find((name) => unresponsive[name] === text);
    if (silent !== undefined) return urgent("replica-silent", silent, text);
    const code = NOTICES.get(text.split(",", 1)[0]);
    return code === undefined ? urgent("unclassified", CLUSTER, text) : notice(code, CLUSTER, text);
  });
}

/** Completes an overview that has no findings. */
export function withFindings(
  overview: Omit<Overview, "findings" | "sees_all"> & Partial<Overview>,
): Overview {
  const { findings, source, tasks, replicas, refusals, unresponsive, warnings } = overview;
  const { sees_all = source === undefined || tasks !== undefined } = overview;
  if (findings !== undefined) return { ...overview, findings, sees_all };
  const facts: OverviewFacts = {
    ...overview,
    sees_all,
    refusals: refusals?.filter((reason) => !reason.startsWith(FILE_OUTAGE)),
  };
  const others = warnings.filter(
    (text) => source !== undefined && !replicas.some((one) => !("role" in one) && one.detail === text),
  );
  return {
    ...overview,
    sees_all,
    findings: findingsOf(facts, classifiedWarnings({ warnings: others, unresponsive })),
  };
}

/** Checks the verdict on a cluster's health for each combination of failed replicas, awake and idle. */
import { afterAll, beforeAll, describe, test } from "vitest";
import { type Cluster, startCluster } from "../cluster/harness.ts";
import { type Hosts, startHosts } from "../support/hosts.ts";
import { checkVerdict, injected, rowsOf, type Subject, VERDICT_VARIABLES } from "../support/verdicts.ts";

const TITLE = "the leader and its followers are $conditions, idle: $idle";

describe("in one process", () => {
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await startCluster({ variables: VERDICT_VARIABLES });
  });
  afterAll(() => cluster.stop());
  const subject: Subject = {
    urlOf: () => cluster.url,
    impose: (replica, condition) => injected(cluster.url, replica, condition),
    isOnHosts: false,
  };

  // A replica can't freeze without its process.
  test.each(rowsOf(["up", "stopped", "isolated"]))(TITLE, (row) => checkVerdict(subject, row));
});

describe("on three hosts", () => {
  let cluster: Hosts;
  beforeAll(async () => {
    cluster = await startHosts({ variables: VERDICT_VARIABLES });
  });
  afterAll(() => cluster.close());
  const subject: Subject = {
    urlOf: (replica) => cluster.hosts.get(replica)?.url ?? "",
    async impose(replica, condition) {
      if (condition !== "frozen") return injected(subject.urlOf(replica), replica, condition);
      cluster.hosts.get(replica)?.freeze();
      return async () => cluster.hosts.get(replica)?.thaw();
    },
    isOnHosts: true,
  };

  // If all hosts are frozen, there is nowhere to ask.
  const rows = rowsOf(["up", "stopped", "isolated", "frozen"]).filter(({ conditions }) =>
    conditions.some((condition) => condition !== "frozen"),
  );
  test.each(rows)(TITLE, (row) => checkVerdict(subject, row));
});

/**
 * Faults in access control across hosts: only members may serve requests, and every token can be listed and
 * revoked.
 */
import { type Mutation, test } from "../mutation.ts";

const HOSTS = "test/tokens/host-tokens.system.test.ts";
const MEMBERSHIP = "src/router/cluster-client/host-membership.ts";
const OTHER_HOST = test(
  HOSTS,
  "a token configured on one host can be listed and revoked through another host",
);
const SHARED = test(HOSTS, "a shared token that was rotated in one host's file is revoked on all hosts");
const LEARNER = test(HOSTS, "a host serves no requests before it joins, or after it is removed as a learner");
const GROWTH = test(
  HOSTS,
  "the first server's admin token works on every host that joins, until it is rotated",
);

export const access: readonly Mutation[] = [
  {
    id: "replaced-host-forwards",
    fault: "a host that was replaced while it was off creates operators",
    file: MEMBERSHIP,
    before: " && one.incarnation === incarnation",
    after: "",
    killer: test(HOSTS, "a host that was replaced while powered off can't act on behalf of the cluster"),
  },
  {
    id: "non-member-serves",
    fault: "a host that has not joined accepts tokens",
    file: "src/router/router.ts",
    before: "if (absence !== undefined) return fail(absence, name);",
    after: "",
    killer: LEARNER,
  },
  {
    id: "learner-misses-removal",
    fault: "a learner that was removed while it was off never finds out",
    file: "src/replica/peers/peers.ts",
    before: 'response.type === "removed") this.#options.removed();',
    after: "false) this.#options.removed();",
    killer: LEARNER,
  },
  {
    id: "list-of-one-host",
    fault: "the list lacks the tokens of other hosts",
    file: "src/router/routes/configured-tokens.ts",
    before: ", ...responses])",
    after: "])",
    killer: OTHER_HOST,
  },
  {
    id: "revocation-of-one-host",
    fault: "a revocation misses the secrets that only other hosts have",
    file: "src/router/routes/tokens.ts",
    before: "(isMove ? own :",
    after: "(true ? own :",
    killer: SHARED,
  },
  {
    id: "revocation-overstated",
    fault: "a revocation is reported although a stopped host has another secret",
    file: "src/router/routes/tokens.ts",
    before: "!isOnlyStored || reason === OLDER_RELEASE",
    after: "false",
    killer: SHARED,
  },
  {
    id: "overlap-revives-secret",
    fault: "an overlap spreads a secret that a stopped host has dropped",
    file: "src/router/routes/tokens.ts",
    before: "unchecked.length === 0 &&",
    after: "",
    killer: SHARED,
  },
  {
    id: "admin-not-invited",
    fault: "the single server's admin gets 401 from hosts that join",
    file: "cli/install/invite.ts",
    before: "isFirstAdmin(entry.name) && isOnAll(entry)",
    after: "false",
    killer: GROWTH,
  },
  {
    id: "old-cluster-unnoticed",
    fault: "the check passes while a host from before a restore is serving",
    file: "cli/install/old-cluster.ts",
    before: "old === undefined) return [];",
    after: "old !== null) return [];",
    killer: test(
      HOSTS,
      "after a restore, cluster --check fails while a host of the old cluster is still serving",
    ),
  },
];

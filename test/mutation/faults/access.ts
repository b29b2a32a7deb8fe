/**
 * Faults in access control across hosts: only members may serve requests, and every token can be listed and
 * revoked.
 */
import { type Mutation, test } from "../mutation.ts";

const MEMBERSHIP = "src/router/cluster-client/host-membership.ts";
const MEMBERSHIP_TESTS = "test/router/host-membership.test.ts";
const CONFIGURED = "test/tokens/configured-tokens.cluster.test.ts";

export const access: readonly Mutation[] = [
  {
    id: "replaced-host-forwards",
    fault: "a host that was replaced while it was off creates operators",
    file: MEMBERSHIP,
    before: " && one.incarnation === incarnation",
    after: "",
    killer: test(MEMBERSHIP_TESTS, "a host may not call a peer that lists another machine under its name"),
  },
  {
    id: "non-member-serves",
    fault: "a host that has not joined accepts tokens",
    file: "src/router/router.ts",
    before: "if (absence !== undefined) return fail(absence, name);",
    after: "",
    killer: test(MEMBERSHIP_TESTS, "a host outside the cluster rejects %s"),
  },
  {
    id: "learner-misses-removal",
    fault: "a learner that was removed while it was off never finds out",
    file: "src/replica/peers/peers.ts",
    before: 'response.type === "removed") this.#options.removed();',
    after: "false) this.#options.removed();",
    killer: test(
      "test/replica/removed-learner.test.ts",
      "a learner that was removed while it was off finds out when it restarts",
    ),
  },
  {
    id: "list-of-one-host",
    fault: "the list lacks the tokens of other hosts",
    file: "src/router/routes/configured-tokens.ts",
    before: ", ...responses])",
    after: "])",
    killer: test(CONFIGURED, "the list includes the secrets that only other hosts have"),
  },
  {
    id: "revocation-of-one-host",
    fault: "a revocation misses the secrets that only other hosts have",
    file: "src/router/routes/tokens.ts",
    before: "(isMove ? own :",
    after: "(true ? own :",
    killer: test(CONFIGURED, "a revocation covers the secrets that only other hosts have"),
  },
  {
    id: "revocation-overstated",
    fault: "a revocation is reported although a stopped host has another secret",
    file: "src/router/routes/tokens.ts",
    before: "isOnlyStored ? [] : unchecked;",
    after: "unchecked.slice(0, 0);",
    killer: test(CONFIGURED, "a revocation reports the stopped host on which a secret may survive"),
  },
  {
    id: "overlap-revives-secret",
    fault: "an overlap spreads a secret that a stopped host has dropped",
    file: "src/router/routes/tokens.ts",
    before: "unchecked.length === 0 &&",
    after: "",
    killer: test(CONFIGURED, "an overlap is rejected while a host that may have dropped the secret is down"),
  },
  {
    id: "admin-not-invited",
    fault: "the single server's admin gets 401 from hosts that join",
    file: "cli/install/invite.ts",
    before: "isFirstAdmin(entry.name) && isOnAll(entry)",
    after: "false",
    killer: test(
      "test/install/invite.system.test.ts",
      "an invitation includes the first server's admin token, but not its backup job's",
    ),
  },
  {
    id: "old-cluster-unnoticed",
    fault: "the check passes while a host from before a restore is serving",
    file: "cli/install/old-cluster.ts",
    before: "old === undefined) return [];",
    after: "old !== null) return [];",
    killer: test(
      "test/cli/evidence.unit.test.ts",
      "a host of the old cluster is detected even if it reports no founding ID and the local host is down",
    ),
  },
];

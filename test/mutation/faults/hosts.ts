/**
 * Faults in bootstrapping self-hosted clusters and tracking their hosts' addresses. Their tests use real
 * processes.
 */
import { type Mutation, test } from "../mutation.ts";

const TESTS = "test/hosts/incidents.test.ts";
const ALONE = test(
  TESTS,
  "a host that lost its storage doesn't bootstrap a second cluster, and can be replaced",
);
const UPGRADED = test(
  TESTS,
  "a host upgraded from a release without the joined marker still detects lost storage, and can be restored",
);
const TWO_HOSTS = test(
  TESTS,
  "the original host of a two-host cluster consults its peer instead of bootstrapping again after being wiped",
);
const STOPS = test(
  TESTS,
  "an accidentally bootstrapped second cluster stops serving but keeps its data, even if the real cluster is idle",
);
const NO_MAJORITY = test(
  TESTS,
  "a host without a quorum neither shuts down a second cluster nor forwards tasks to it",
);
const SHRUNK = test(
  TESTS,
  "a sole voter that once had peers keeps serving when another cluster's leader contacts it",
);
const ADDRESSES = test(TESTS, "all hosts of an expanded cluster can change their addresses together");
const MOVE = test(
  TESTS,
  "a host can move to a new machine without stopping the old machine or updating the other hosts' files",
);
const RESTORED = test(
  TESTS,
  "the log and `troika cluster` both explain how to fix a follower whose disk was rolled back",
);

export const hosts: readonly Mutation[] = [
  {
    id: "partner-left-behind",
    fault: "the second of two learners isn't promoted together with the first",
    file: "src/replica/membership/membership-changes.ts",
    before: "[change.node_id, change.with ?? []].flat()",
    after: "[change.node_id]",
    killer: test("test/hosts/joins.test.ts", "two learners are promoted together or not at all"),
  },
  {
    id: "marker-ignored",
    fault: "a host that has lost its storage founds a second cluster",
    file: "src/replica/membership/identity.ts",
    before: "(await marker?.exists())",
    after: "false",
    killer: ALONE,
  },
  {
    id: "marker-only-at-changes",
    fault: "an upgraded host writes no marker",
    file: "src/replica/replica.ts",
    before: "    void this.#markIfJoined();\n    return engine;",
    after: "    return engine;",
    killer: UPGRADED,
  },
  {
    id: "marker-of-any-cluster",
    fault: "the marker prevents a restore under another cluster id",
    file: "src/replica/replica.ts",
    before: "new JoinedMarker(env.JOINED_FOLDER, cluster_id,",
    after: 'new JoinedMarker(env.JOINED_FOLDER, "troika",',
    killer: UPGRADED,
  },
  {
    id: "added-host-not-asked",
    fault: "the first of two hosts founds a second cluster",
    file: "src/replica/membership/identity.ts",
    before: "[...names, ...added]",
    after: "names",
    killer: TWO_HOSTS,
  },
  {
    id: "second-cluster-beside-idle",
    fault: "a second cluster serves for as long as the first is idle",
    file: "src/replica/peers/peers.ts",
    before: "this.#options.metSecondCluster();",
    after: "",
    killer: STOPS,
  },
  {
    id: "second-cluster-restarts",
    fault: "a second cluster serves again after a restart",
    file: "src/replica/replica.ts",
    before: "this.#marker && SecondCluster.in(store, this.#configuration)",
    after: "undefined",
    killer: STOPS,
  },
  {
    id: "second-cluster-without-checkpoint",
    fault: "the export of a second cluster lacks its last tasks",
    file: "src/replica/replica.ts",
    before: "engine.event(() => void engine.checkpoints.take());",
    after: "",
    killer: STOPS,
  },
  {
    id: "single-server-without-marker",
    fault: "a single server that has lost its database starts a new cluster",
    file: "src/replica/replica.ts",
    before: "const hasJoined = this.#identity?.founding !== undefined ||",
    after: "const hasJoined =",
    killer: test(TESTS, "a single server whose database was emptied reports the loss, and can be restored"),
  },
  {
    id: "stopped-by-follower",
    fault: "one old host stops a new cluster",
    file: "src/replica/peer-handlers.ts",
    before: "else if (isFromLeader(request))",
    after: "else",
    killer: NO_MAJORITY,
  },
  {
    id: "stopped-after-shrinking",
    fault: "a cluster that has shrunk to one host shuts down when a different cluster contacts it",
    file: "src/replica/peer-handlers.ts",
    before: "engine?.hasHadPeers !== false",
    after: "engine?.members.ids.length !== 1",
    killer: SHRUNK,
  },
  {
    id: "routed-to-second-cluster",
    fault: "a host of the first cluster passes tasks to a second one",
    file: "src/peer-entrance.ts",
    before: "founding !== (hostFounding.id ?? founding)",
    after: "false",
    killer: NO_MAJORITY,
  },
  {
    id: "moved-member-not-sought",
    fault: "a grown cluster stays down at new addresses",
    file: "src/replica/membership/link-check.ts",
    before: "void this.#options.moved.search(this.#unresponsive);",
    after: "",
    killer: ADDRESSES,
  },
  {
    id: "moved-member-not-recorded",
    fault: "the log keeps the old address of a follower",
    file: "src/replica/membership/moved-members.ts",
    before: "this.#record(member, this.addressOf(member));",
    after: ";",
    killer: ADDRESSES,
  },
  {
    id: "moved-leader-not-recorded",
    fault: "the log keeps the old address of the leader",
    file: "src/replica/membership/moved-members.ts",
    before: "this.#record(id, address);",
    after: ";",
    killer: ADDRESSES,
  },
  {
    id: "moved-to-namesake",
    fault: "a new replica gets the address of the one that it replaces",
    file: "src/replica/membership/moved-members.ts",
    before: " || idOf(introduction) !== member",
    after: "",
    killer: MOVE,
  },
  {
    id: "own-replica-at-old-address",
    fault: "a router looks for the replica of its own host at an old address",
    file: "src/router/cluster-client/cluster-cache.ts",
    before: "recorded === this.#localRecordedAddress",
    after: "false",
    killer: ADDRESSES,
  },
  {
    id: "lost-entries-unnoticed",
    fault: "nothing says why a follower with a restored disk stores nothing",
    file: "src/replica/engine.ts",
    before: "this.members.lostEntries.check(message);",
    after: "",
    killer: RESTORED,
  },
  {
    id: "added-host-not-awaited",
    fault: "the first of two hosts founds a second cluster while the other is down",
    file: "src/replica/bootstrap.ts",
    before: "awaited.filter(",
    after: "names.filter(",
    killer: TWO_HOSTS,
  },
  {
    id: "founded-by-foreign-call",
    fault: "a call from an earlier cluster makes a host ignore its marker",
    file: "src/replica/membership/identity.ts",
    before: "if (founding.cluster_id !== this.#options.configuration.cluster_id) return;",
    after: "",
    killer: test(
      "test/replica/host-identity.unit.test.ts",
      "a host that lost its storage ignores a bootstrap record with a different cluster ID",
    ),
  },
  {
    id: "pause-taken-for-move",
    fault: "a pause of a member brings its old address back into the log",
    file: "src/replica/membership/moved-members.ts",
    before: " || !(await isAbsent(oldAddress))",
    after: "",
    killer: test(
      "test/replica/host-identity.unit.test.ts",
      "a peer's configured address is used only if its recorded address stops working",
    ),
  },
];

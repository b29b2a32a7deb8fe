/** Faults in the router. */
import { type Mutation, test } from "../mutation.ts";

const ACCESS = "test/router/access.test.ts";

export const router: readonly Mutation[] = [
  {
    id: "export-for-all",
    fault: "a prover's token downloads the export, with the secret inputs of every submitter",
    file: "src/router/routes/exports.ts",
    before: '    path: "/api/v1/cluster/export",\n    access: "backup",',
    after: '    path: "/api/v1/cluster/export",\n    access: "any",',
    killer: test(ACCESS, "%s accepts only the roles in the list"),
  },
  {
    id: "any-token-passes",
    fault: "any token is accepted",
    file: "src/router/middleware/authentication.ts",
    before: "if (equalDigests(digest, entry.sha256)) found = entry;",
    after: "found = entry;",
    killer: test("test/router/access.test.ts", "%s accepts only the roles in the list"),
  },
  {
    id: "proxy-opens-all",
    fault: "a cluster without tokens is open to everybody who reaches its proxy",
    file: "src/router/middleware/authentication.ts",
    before: "if (proxied !== undefined)",
    after: 'if (proxied === "")',
    killer: test(
      "test/router/authentication.test.ts",
      "refuses requests with %s, which come through a proxy",
    ),
  },
  {
    id: "launcher-port-open",
    fault: "the runtime's own port answers without the launcher's secret",
    file: "src/router/middleware/authentication.ts",
    before: "request.headers.get(LAUNCHER_HEADER) !== launcher_secret)",
    after: "!request.headers.has(LAUNCHER_HEADER))",
    killer: test(
      "test/router/authentication.test.ts",
      "accepts only requests through its launcher's ports, if it has a launcher",
    ),
  },
  {
    id: "address-unlimited",
    fault: "one client in a large IPv6 network asks as often as it likes",
    file: "src/router/middleware/rate-limit.ts",
    before: 'if (!address.includes(":")) return address;',
    after: "return address;",
    killer: test("test/router/rate-limit.cluster.test.ts", "%s counts as %s"),
  },
  {
    id: "burst-unbounded",
    fault: "a client that was quiet for a day may send a day's requests at once",
    file: "src/router/middleware/rate-limit.ts",
    before: "bucket.tokens = Math.min(this.#burst, bucket.tokens + earned);",
    after: "bucket.tokens = bucket.tokens + earned;",
    killer: test(
      "test/router/rate-limit.cluster.test.ts",
      "is separate for each client, and never exceeds the burst",
    ),
  },
  {
    id: "overload-asks-on",
    fault: "an overloaded leader is asked again and again by the router",
    file: "src/router/cluster-client/leader-request.ts",
    before: 'if ((result.code === "overloaded" || result.code === "too-large") && this.#nothingHappened)',
    after: 'if (result.code === "too-large" && this.#nothingHappened)',
    killer: test(
      "test/router/forwarding.test.ts",
      "is 'overloaded' at once if no attempt can have taken effect",
    ),
  },
  {
    id: "lost-write-denied",
    fault: "a write that may have happened is answered as not done",
    file: "src/router/cluster-client/leader-request.ts",
    before: "        if (this.#call.writes) this.#maybeHappened = true;\n",
    after: "",
    killer: test(
      "test/router/forwarding.test.ts",
      "is not 'overloaded' if an earlier attempt may have taken effect",
    ),
  },
  {
    id: "hint-not-followed",
    fault: "a write takes longer because the leader that a follower names is not asked",
    file: "src/router/cluster-client/leader-request.ts",
    before: "if (this.#call.only === true || leader === from || !NODE_ID.test(leader)) {",
    after: 'if (leader !== "") {',
    killer: test("test/router/forwarding.test.ts", "follows a hint at once, remembers it and logs it"),
  },
  {
    id: "silent-leader-waited-for",
    fault: "a write hangs on a replica that no longer leads",
    file: "src/router/cluster-client/leader-request.ts",
    before: "if (now >= this.#probeAt && this.#probing === undefined) this.#probe();",
    after: "if (now >= this.#probeAt + 60_000) this.#probe();",
    killer: test(
      "test/router/forwarding.test.ts",
      "makes the router query all replicas after leader stickiness + 100 ms, and send the same command to a new leader",
    ),
  },
  {
    id: "new-leader-not-noticed",
    fault: "a write waits for the end of a long pause although there is a new leader",
    file: "src/router/cluster-client/leader-request.ts",
    before: "    this.#probeAt = Math.min(this.#probeAt, this.#now());\n",
    after: "",
    killer: test(
      "test/router/forwarding.test.ts",
      "sends the request to a new leader at once, also during a pause",
    ),
  },
  {
    id: "poll-waits-anew",
    fault: "a read with a wait takes longer than asked for after a change of leader",
    file: "src/router/cluster-client/leader-request.ts",
    before: "wait_ms: Math.max(0, this.#startedAt + wait_ms - now),",
    after: "wait_ms,",
    killer: test(
      "test/router/forwarding.test.ts",
      "of a long poll comes from the next leader within the remaining waiting time",
    ),
  },
  {
    id: "known-lease-kept",
    fault: "a repeated completion is judged by what this router remembers",
    file: "src/router/cluster-client/known-leases.ts",
    before: "this.#leases.delete(lease_id)",
    after: "this.#leases.get(lease_id)",
    killer: test(
      "test/router/known-leases.test.ts",
      "returns the public data of a lease once, without its secrets",
    ),
  },
  {
    id: "leases-pile-up",
    fault: "the router remembers every lease that it ever handed out",
    file: "src/router/compute/bounded-cache.ts",
    before: "if (this.#bytes <= this.#bytes_max) return;\n    for",
    after: "if (this.#bytes <= 1_000 * this.#bytes_max) return;\n    for",
    killer: test("test/router/known-leases.test.ts", "forgets the oldest leases first"),
  },
  {
    id: "abandoned-slot",
    fault: "computations of clients that left keep their places",
    file: "src/router/compute/concurrency-limiter.ts",
    before: "Math.abs(now - moved_at) < ABANDONED_MS",
    after: "now - moved_at < 3_600_000",
    killer: test("test/router/concurrency-limiter.test.ts", "frees the slot of an interrupted request"),
  },
  {
    id: "concurrency-unlimited",
    fault: "any number of long computations run at once",
    file: "src/router/compute/concurrency-limiter.ts",
    before: "(this.#slots.length < this.#max &&",
    after: "(this.#slots.length < 10 * this.#max &&",
    killer: test(
      "test/router/concurrency-limiter.test.ts",
      "runs at most the given number of computations at once, and finishes all",
    ),
  },
  {
    id: "lease-id-unchecked",
    fault: "a path of any length becomes a command as a lease id",
    file: "src/router/routes/leases.ts",
    before: "if (LEASE_ID.test(lease_id)) return",
    after: 'if (lease_id !== "") return',
    killer: test(
      "test/router/identifiers.test.ts",
      "a request to /leases/{a long id}/%s is 404, and nothing is proposed",
    ),
  },
  {
    id: "lease-id-logged",
    fault: "the log shows lease ids with which others can end the lease",
    file: "src/router/router.ts",
    before: 'return path.replace(/(\\/leases\\/[^/.%]*(?:\\.\\d+)?)[^/]*/, "$1").slice(0, LOGGED_PATH_MAX);',
    after: "return path.slice(0, LOGGED_PATH_MAX);",
    killer: test(
      "test/router/identifiers.test.ts",
      "the log names the task of a lease, but not the secret id with which others could end the lease",
    ),
  },
  {
    id: "shared-call-dies-with-client",
    fault: "a client that disconnects ends a call with the proposals of other clients",
    file: "src/router/cluster-client/proposal-coalescer.ts",
    before: "if (others.length > 0) caller.waitUntil(answerAll(others, answers));",
    after: "if (others.length > 0) void answerAll(others, answers);",
    killer: test(
      "test/router/proposal-coalescer.test.ts",
      "outlives the client of the request that made it, because others depend on it",
    ),
  },
  {
    id: "shared-call-repeated",
    fault: "proposals go on sharing calls to a replica of the release before, which cannot answer them",
    file: "src/router/cluster-client/proposal-coalescer.ts",
    before: "if (requests.length > 1 && !isOverloaded(error)) link.unbatchedSince = Date.now();",
    after: "",
    killer: test(
      "test/router/proposal-coalescer.test.ts",
      "fails for all its proposals, which are then sent singly for ten seconds, in case the replica is older",
    ),
  },
];

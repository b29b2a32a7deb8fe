/** Faults that show on slow or distant links, or when a message arrives late. */
import { type Mutation, test } from "../mutation.ts";

const elections = (title: string) => test("test/replica/slow-elections.test.ts", title);
const removals = (title: string) => test("test/replica/removal-in-failover.test.ts", title);
const slow = (title: string) => test("test/replica/slow-links.test.ts", title);
const LARGE_TASK = slow(
  "a large task is sent only once and accepted (%s profile, %s ms round trips, %s ms transfer)",
);
const REMEDY = slow(
  "hosts warn about the latency and give advice on PROFILE (%s profile, %s ms round trips)",
);
const ROUTER = "src/router/cluster-client/cluster-client.ts";
const PEERS = "src/replica/peers/peers.ts";
const SLOW_ELECTION = elections("a failed leader is replaced (%s profile, %s ms round trips)");

export const links: readonly Mutation[] = [
  {
    id: "slow-pre-vote-abandoned",
    fault: "no leader is elected over round trips of more than a second",
    file: PEERS,
    before: '(type === "pre-vote-request" && isHeard)',
    after: "false",
    killer: SLOW_ELECTION,
  },
  {
    id: "slow-pre-vote-not-measured",
    fault: "each round of pre-votes is replaced by the next before its answers arrive",
    file: "src/replica/consensus/adaptive-timeout.ts",
    before: "this.#hasSlowPreVotes = true;",
    after: "",
    killer: SLOW_ELECTION,
  },
  {
    id: "pre-vote-awaits-silent-peer",
    fault: "after an outage of the network, the election waits for calls that were lost",
    file: PEERS,
    before: '(type === "pre-vote-request" && isHeard)',
    after: 'type === "pre-vote-request"',
    killer: elections("a cluster elects a leader soon after a long network outage ends"),
  },
  {
    id: "removal-outlasts-router",
    fault: "each new leader restarts a departing replica's grace period, so the router times out",
    file: "src/replica/membership/membership-changes.ts",
    before: "Math.min(DRAIN_MS_MAX, wait_ms - COMMIT_MS)",
    after: "DRAIN_MS_MAX",
    killer: removals(
      "a removal finishes within the router's timeout, even if the leader changes while a client is long-polling",
    ),
  },
  {
    id: "leader-obeys-late-retire",
    fault: "a late command of the former leader blocks its successor for 35 s",
    file: "src/replica/membership/member-commands.ts",
    before: "if (!leads) this.#drainingUntil",
    after: "this.#drainingUntil",
    killer: removals("a delayed `retire` request does not stop a replica that has since been elected leader"),
  },
  {
    id: "large-call-given-up",
    fault: "a large entry is never delivered over a low-bandwidth link",
    file: PEERS,
    before: "usualMs, state.characters)",
    after: "usualMs, 0)",
    killer: LARGE_TASK,
  },
  {
    id: "appends-overtake-large-one",
    fault: "a large entry is sent again while it is still on its way",
    file: "src/raft/leader.ts",
    before: "!this.#context.isCongested(id) && ",
    after: "",
    killer: LARGE_TASK,
  },
  {
    id: "large-call-awaits-silent-peer",
    fault: "a large call to a silent peer blocks the link for its whole allowance",
    file: PEERS,
    before: "Math.min(transferMs, Math.max(0, state.heardAt - startedAt))",
    after: "transferMs",
    killer: slow("a transfer to an unresponsive follower is aborted after the usual one-second timeout"),
  },
  {
    id: "lost-large-call-never-ends",
    fault: "one dead connection stops all entries for a peer that answers heartbeats",
    file: PEERS,
    before: "Math.min(transferMs, Math.max(0, state.heardAt - startedAt))",
    after: "Math.max(0, state.heardAt - startedAt)",
    killer: slow("a lost large call is retried, even though heartbeats keep arriving"),
  },
  {
    id: "heartbeat-sent-once",
    fault: "one dropped packet on a saturated link can trigger an election",
    file: PEERS,
    before: "!isLimited && this.isCongested(to)",
    after: "false",
    killer: slow("heartbeats are sent twice only while a large entry is in transit"),
  },
  {
    id: "heartbeat-waits-its-turn",
    fault: "a heartbeat waits for a large call that was made before it",
    file: "src/replica/peers/address-transport.ts",
    before: "mayOvertake ? call() : ",
    after: "",
    killer: test(
      "test/replica/address-transport.test.ts",
      "an unordered call has no sequence number, so it neither waits for others nor leaves a gap",
    ),
  },
  {
    id: "snapshot-chunk-given-up",
    fault: "a snapshot is never delivered over a low-bandwidth link",
    file: PEERS,
    before: "TRANSFER_TIMEOUT_MS, RESPONSE_CHARACTERS_MAX)",
    after: "TRANSFER_TIMEOUT_MS, 0)",
    killer: slow("a snapshot is installed even if each chunk takes 8 s"),
  },
  {
    id: "transfer-taken-for-stall",
    fault: "replicas are unhealthy while a large entry is on its way",
    file: "src/replica/membership/members.ts",
    before: "peers.congested_ms(member) > partition_detection_ms / 2",
    after: "false",
    killer: slow("all replicas stay healthy while a large entry is in transit"),
  },
  {
    id: "failed-transfer-hides-stall",
    fault: "replicas that large entries never reach are healthy for ever",
    file: PEERS,
    before: " && !hasFailedWrite",
    after: "",
    killer: slow("replicas stop reporting healthy if heartbeats get through but a large entry never does"),
  },
  {
    id: "heartbeats-congest-link",
    fault: "a distant follower gets no entries while reads go on",
    file: PEERS,
    before: "messages.some(causesWrite) ? body.length : 0",
    after: "body.length",
    killer: slow("a distant follower still receives entries under a heavy read load"),
  },
  {
    id: "router-gives-up-large-command",
    fault: "a large task is committed, but its client gets an error",
    file: ROUTER,
    before: "this.#allowTransfer(proposal.request.length);",
    after: "",
    killer: LARGE_TASK,
  },
  {
    id: "router-gives-up-large-answer",
    fault: "a worker never gets a large task through a follower's host",
    file: ROUTER,
    before: "this.#allowTransfer(bytes)",
    after: "void bytes",
    killer: slow("a worker gets a large task through a follower's host"),
  },
  {
    id: "client-gives-up-large-body",
    fault: "a client repeats a large task that is still on its way",
    file: "src/client/channel.ts",
    before: "transferTimeMs(body.length)",
    after: "0",
    killer: LARGE_TASK,
  },
  {
    id: "distant-host-not-measured",
    fault: "hosts that are too distant for a link check get no advice",
    file: "src/replica/membership/link-check.ts",
    before: "void this.#measureUnresponsive();",
    after: "",
    killer: REMEDY,
  },
  {
    id: "pause-taken-for-distance",
    fault: "a host that pauses is reported as distant",
    file: "src/replica/peers/round-trips.ts",
    before: "Math.min(...samples)",
    after: "Math.max(...samples)",
    killer: slow("a paused host does not trigger a latency warning"),
  },
  {
    id: "nat64-is-private",
    fault: "a pool behind NAT64 refuses public downloads",
    file: "worker-sim/artifacts/hosts.ts",
    before: "96 + prefix",
    after: "96",
    killer: test(
      "test/worker-sim/artifacts/hosts.test.ts",
      "the NAT64 address %s is public, because its embedded IPv4 address is public",
    ),
  },
];

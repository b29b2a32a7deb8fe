/** Faults that show on slow or distant links, or when a message arrives late. */
import { type Mutation, test } from "../mutation.ts";

const elections = (title: string) => test("test/replica/slow-elections.test.ts", title);
const removals = (title: string) => test("test/replica/removal-in-failover.test.ts", title);
const slow = (title: string) => test("test/replica/slow-links.test.ts", title);
const LARGE_TASK = slow(
  "with the profile %s, round trips of %s ms and a transfer of %s ms, a large task is sent once and accepted",
);
const REMEDY = slow("with the profile %s and round trips of %s ms are told the remedy");
const ROUTER = "src/router/cluster-client/cluster-client.ts";
const PEERS = "src/replica/peers/peers.ts";
const SLOW_ELECTION = elections("with the profile %s and round trips of %s ms, a lost leader is replaced");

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
    killer: elections("a group whose network heals after a long outage soon has a leader"),
  },
  {
    id: "removal-outlasts-router",
    fault: "each new leader gives a leaving replica the whole time again, and the router gives up",
    file: "src/replica/membership/membership-changes.ts",
    before: "Math.min(WORK_MS_MAX, wait_ms - COMMIT_MS)",
    after: "WORK_MS_MAX",
    killer: removals(
      "a removal ends within the router's time, although the leader changes while a client waits",
    ),
  },
  {
    id: "leader-obeys-late-retire",
    fault: "a late command of the former leader blocks its successor for 35 s",
    file: "src/replica/membership/member-commands.ts",
    before: "if (!leads) this.#drainingUntil",
    after: "this.#drainingUntil",
    killer: removals("a `retire` that arrives after its addressee was elected does not stop the new leader"),
  },
  {
    id: "large-call-given-up",
    fault: "a large entry never crosses a thin line",
    file: PEERS,
    before: "usual_ms, state.characters)",
    after: "usual_ms, 0)",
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
    before: "Math.min(transfer_ms, Math.max(0, state.heardAt - startedAt))",
    after: "transfer_ms",
    killer: slow("a transfer to a follower that falls silent is given up within the usual second"),
  },
  {
    id: "lost-large-call-never-ends",
    fault: "one dead connection stops all entries for a peer that answers heartbeats",
    file: PEERS,
    before: "Math.min(transfer_ms, Math.max(0, state.heardAt - startedAt))",
    after: "Math.max(0, state.heardAt - startedAt)",
    killer: slow("a large call that is lost while heartbeats arrive is repeated"),
  },
  {
    id: "heartbeat-sent-once",
    fault: "one dropped packet on a full line can cost an election",
    file: PEERS,
    before: "!isLimited && this.isCongested(to)",
    after: "false",
    killer: slow("a follower gets each heartbeat twice during a transfer, and once after it"),
  },
  {
    id: "heartbeat-waits-its-turn",
    fault: "a heartbeat waits for a large call that was made before it",
    file: "src/replica/peers/address-transport.ts",
    before: "mayOvertake ? call() : ",
    after: "",
    killer: test(
      "test/replica/address-transport.test.ts",
      "a call that may overtake has no number, so that it neither waits nor leaves a gap",
    ),
  },
  {
    id: "snapshot-chunk-given-up",
    fault: "a snapshot never crosses a thin line",
    file: PEERS,
    before: "TRANSFER_TIMEOUT_MS, ANSWER_CHARACTERS_MAX)",
    after: "TRANSFER_TIMEOUT_MS, 0)",
    killer: slow("a snapshot arrives although each chunk takes 8 s"),
  },
  {
    id: "transfer-taken-for-stall",
    fault: "replicas are unhealthy while a large entry is on its way",
    file: "src/replica/membership/members.ts",
    before: "peers.congested_ms(member) > partition_detection_ms / 2",
    after: "false",
    killer: slow("no replica is called stuck while a large entry is on its way"),
  },
  {
    id: "failed-transfer-hides-stall",
    fault: "replicas that large entries never reach are healthy for ever",
    file: PEERS,
    before: " && !hasFailedWrite",
    after: "",
    killer: slow("replicas that a large entry never reaches are called stuck, although heartbeats arrive"),
  },
  {
    id: "heartbeats-congest-link",
    fault: "a distant follower gets no entries while reads go on",
    file: PEERS,
    before: "messages.some(causesWrite) ? body.length : 0",
    after: "body.length",
    killer: slow("get entries while the near majority confirms many reads"),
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
    before: "transferMs(body.length)",
    after: "0",
    killer: LARGE_TASK,
  },
  {
    id: "distant-host-not-measured",
    fault: "hosts that are too distant for a link check get no advice",
    file: "src/replica/membership/link-check.ts",
    before: "void this.#measureSilent();",
    after: "",
    killer: REMEDY,
  },
  {
    id: "pause-taken-for-distance",
    fault: "a host that pauses is reported as distant",
    file: "src/replica/peers/round-trips.ts",
    before: "Math.min(...samples)",
    after: "Math.max(...samples)",
    killer: slow("are not confused with a host that pauses"),
  },
  {
    id: "nat64-is-private",
    fault: "a pool behind NAT64 refuses public downloads",
    file: "worker-sim/artifacts/hosts.ts",
    before: "96 + prefix",
    after: "96",
    killer: test(
      "test/worker-sim/artifacts/hosts.test.ts",
      "behind NAT64, %s is public like the IPv4 address inside",
    ),
  },
];

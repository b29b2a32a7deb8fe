/** Faults that show on slow or distant links, or when a message arrives late. */
import { type Mutation, test } from "../mutation.ts";

const elections = (title: string) => test("test/replica/slow-elections.test.ts", title);
const removals = (title: string) => test("test/replica/removal-in-failover.test.ts", title);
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
];

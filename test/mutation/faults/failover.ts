/** Faults that leave a cluster or its clients waiting for a silent replica. The table of failovers finds them. */
import { type Mutation, test } from "../mutation.ts";

const table = (title: string) => test("test/failover/table.cluster.test.ts", title);
const LINK_CHECK = "src/replica/membership/link-check.ts";

export const failover: readonly Mutation[] = [
  {
    id: "idle-leader-not-doubted",
    fault: "an idle cluster whose leader is frozen accepts no write",
    file: "src/router/cluster-client/leader-request.ts",
    before: "this.#doubts = isCutOff || !found.leads;",
    after: "",
    killer: table("an idle group replaces a frozen leader"),
  },
  {
    id: "slow-leader-doubted",
    fault: "an idle leader that is only slow is replaced",
    file: LINK_CHECK,
    before: "const ANSWER_MS = 1_500;",
    after: "const ANSWER_MS = 100;",
    killer: table("an idle leader that needs 1.8 s for a write stays the leader"),
  },
  {
    id: "silent-host-not-left",
    fault: "a wait stays at a frozen host for a minute",
    file: "src/client/silent-hosts.ts",
    before: "if (others.length === 0) return",
    after: "if (others.length >= 0) return",
    killer: table("clients leave a frozen host"),
  },
  {
    id: "silent-stream-kept",
    fault: "an event stream stays at a frozen replica for over half a minute",
    file: "src/client/event-stream.ts",
    before: "Number(response.headers.get(HEARTBEAT_HEADER)) || ",
    after: "",
    killer: table("a stream leaves a frozen replica"),
  },
  {
    id: "silent-socket-kept",
    fault: "a pool waits at a frozen host for up to 20 s",
    file: "src/client/hints.ts",
    before: "const PING_MS = 3_000;",
    after: "const PING_MS = 10_000;",
    killer: table("a pool leaves a frozen host"),
  },
  {
    id: "idle-host-unchecked",
    fault: "no alert names an idle host that is cut off",
    file: LINK_CHECK,
    before: "await this.#check({ needsLeader: false });",
    after: "",
    killer: table("an alert names an idle host that is cut off"),
  },
  {
    id: "cut-off-router-waits",
    fault: "a long poll stays at a host that is cut off",
    file: "src/router/cluster-client/leader-request.ts",
    before: " || this.#givesUp",
    after: "",
    killer: table("clients leave an idle host that is cut off"),
  },
  {
    id: "deaf-leader-stays",
    fault: "a leader that no other host can call stays the leader, and writes fail there",
    file: "src/replica/peer-handlers.ts",
    before: "cannot_call: engine.linkCheck.missesLeader,",
    after: "",
    killer: table("a leader that nobody can call hands over"),
  },
  {
    id: "silent-sender-awaited",
    fault: "writes fail for five seconds if the leader falls silent while it sends a snapshot",
    file: "src/replica/snapshot/snapshot-receiver.ts",
    before: "    else this.#stopWaiting();\n",
    after: "",
    killer: table("a new leader's snapshot replaces the silent one's"),
  },
  {
    id: "idle-storage-untried",
    fault: "an idle host whose storage hangs counts as ready",
    file: LINK_CHECK,
    before: "const CHECKS_PER_WRITE = 4;",
    after: "const CHECKS_PER_WRITE = 4_000;",
    killer: table("an idle host finds that its storage hangs"),
  },
  {
    id: "unheard-replica-sleeps",
    fault: "on Cloudflare, a pool waits for good at a former leader that was cut off while idle",
    file: "src/router/cluster-client/cluster-client.ts",
    before: "if (onHost === true) return;",
    after: "if (onHost !== undefined) return;",
    killer: table("a pool leaves a leader that slept through its partition"),
  },
  {
    id: "overdue-job-unnoticed",
    fault: "on Cloudflare, no delay ends while the leader of an idle cluster is frozen",
    file: "src/replica/replica.ts",
    before: " || engine.hasOverslept",
    after: "",
    killer: table("reading the metrics makes up for a lost alarm"),
  },
];

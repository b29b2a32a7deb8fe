/** Faults in linearizable reads and in confirming that a leader still leads. */
import { type Mutation, test } from "../mutation.ts";

const READS = "test/raft/reads.test.ts";

export const reads: readonly Mutation[] = [
  {
    id: "read-before-barrier",
    traps: [16],
    fault: "a new leader grants reads at a commit index lower than that of the previous leader",
    file: "src/raft/leader.ts",
    before: "Math.max(log.commit, this.#barrier)",
    after: "log.commit",
    killer: test(READS, "trap 16: is not granted before the leader has committed an entry of its own term"),
  },
  {
    id: "reused-read",
    traps: [17],
    fault: "a read uses the previous read's round, so that late responses confirm it",
    file: "src/raft/leader.ts",
    before: "    if (this.reads.needRound) this.reads.open(this.#beginRound(), ",
    after:
      "    if (this.reads.needRound) {\n      for (const peer of this.#tracker.peers.values()) peer.roundConfirmed = peer.roundSent = 0;\n    }\n    if (this.reads.needRound) this.reads.open(this.#round || this.#beginRound(), ",
    killer: test(
      READS,
      "trap 17: is not confirmed by late responses to an earlier read, even one with the same id",
    ),
  },
  {
    id: "joins-open-round",
    traps: [17],
    fault: "a read joins the open round, which may have been confirmed before the read",
    file: "src/raft/read-index.ts",
    before: "    this.#waiting.push(id);\n",
    after:
      "    if (this.#open === undefined) this.#waiting.push(id);\n    else this.#open = { ...this.#open, ids: [...this.#open.ids, id] };\n",
    killer: test(READS, "waits for the next confirmation round if one is already in progress"),
  },
  {
    id: "future-rounds",
    traps: [17],
    fault: "a response with a round that has not begun confirms later rounds",
    file: "src/raft/leader.ts",
    before: "if (round <= this.#round) peer.roundConfirmed",
    after: "peer.roundConfirmed",
    killer: test(READS, "trap 17: is not confirmed by a round that this leader has not begun"),
  },
  {
    id: "leads-after-suspension",
    traps: [18],
    fault: "a suspended leader continues although it has not heard from a majority",
    file: "src/raft/node.ts",
    before: "      if (stepsDown) state.becomeFollower(state.term, undefined);\n",
    after: "",
    killer: test(
      "test/raft/elections.test.ts",
      "trap 18: a leader that was suspended steps down before it accepts a request",
    ),
  },
  {
    id: "clock-goes-back",
    traps: [18],
    fault: "the replica's clock can go back",
    file: "src/raft/replica-state.ts",
    before: "this.now = Math.max(this.now, now);",
    after: "this.now = now;",
    killer: test(
      "test/raft/elections.test.ts",
      "a tick with an earlier time does not move Raft's clock backward",
    ),
  },
  {
    id: "requester-of-another-term",
    fault:
      "a leader treats a replica's read request as confirming its leadership, although that replica may have voted for another leader",
    file: "src/raft/leader.ts",
    before: "      requester?.term === term &&\n",
    after: "      requester !== undefined &&\n",
    killer: test(
      "test/raft/reads.test.ts",
      "needs no confirmation round if the requesting follower and the leader form a quorum in the same term",
    ),
  },
  {
    id: "requester-without-majority",
    fault: "a leader treats one replica's read request as confirmation by a quorum, even with five voters",
    file: "src/raft/leader.ts",
    before: "      this.#tracker.isQuorum((voter) => voter === own || voter === requester.replica);\n",
    after: "      this.#tracker.isVoter(requester.replica);\n",
    killer: test(
      "test/raft/reads.test.ts",
      "still needs a confirmation round for a follower if there are five voters or the leader hasn't committed in its term",
    ),
  },
  {
    id: "requester-before-term",
    fault: "a new leader grants a read before it knows which entries of earlier terms are committed",
    file: "src/raft/leader.ts",
    before: "      this.isEstablished &&\n      requester?.term",
    after: "      requester?.term",
    killer: test(
      "test/raft/reads.test.ts",
      "still needs a confirmation round for a follower if there are five voters or the leader hasn't committed in its term",
    ),
  },
];

/** Hands leadership over before a host is stopped. Its replica is asked at the address for other hosts. */
import type { Leadership } from "../../src/protocol/rpc.ts";
import { askOwn, type OwnReplica } from "./ask-host.ts";

const HAND_OVER_MS = 3_000;

/** Says whether another replica leads now. If none does, the others elect one when this replica is gone. */
export async function handOver(own: OwnReplica, say: (line: string) => void): Promise<void> {
  try {
    const observed = await askOwn(own, "/observe", { what: "leadership" }, HAND_OVER_MS);
    if (observed.type !== "answer" || !(observed.result as Leadership).leads) return;
    const changed = await askOwn(own, "/membership", { change: "transfer" }, HAND_OVER_MS);
    say(
      changed.type === "transferred"
        ? `${changed.leader} is now the leader`
        : `no other replica took over as the leader`,
    );
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    say(`${own.settings.replica} couldn't transfer leadership before stopping: ${reason}`);
  }
}

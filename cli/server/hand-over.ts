/** Transfers leadership before a host stops, by calling its replica through the peer port. */
import type { Leadership } from "../../src/protocol/rpc.ts";
import { askOwn, type OwnReplica } from "./ask-host.ts";

const HAND_OVER_MS = 3_000;

/**
 * Transfers leadership if this replica has it, and logs the outcome. If that fails, the others hold an
 * election after it stops.
 */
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

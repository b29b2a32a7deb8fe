/** Transfers leadership before a host stops, by calling its replica through the peer port. */
import type { Leadership } from "../../src/protocol/rpc.ts";
import { callOwnReplica, type OwnReplica } from "./call-host.ts";

const TRANSFER_TIMEOUT_MS = 3_000;

/**
 * Transfers leadership if this replica has it, and logs the outcome. If that fails, the others hold an
 * election after it stops.
 */
export async function transferLeadership(own: OwnReplica, say: (line: string) => void): Promise<void> {
  try {
    const observed = await callOwnReplica(own, "/observe", { what: "leadership" }, TRANSFER_TIMEOUT_MS);
    if (observed.type !== "answer" || !(observed.result as Leadership).leads) return;
    const changed = await callOwnReplica(own, "/membership", { change: "transfer" }, TRANSFER_TIMEOUT_MS);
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

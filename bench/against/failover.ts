/**
 * Measures failover time: from stopping the leader until the cluster acknowledges a write that was sent after
 * the stop. Four clients write continuously.
 */

import { setTimeout as pause } from "node:timers/promises";
import { ClusterController } from "../../test/support/cluster-controller.ts";
import { httpTo } from "../../test/support/generator.ts";

const WRITERS = 4;
const RECOVERY_MS = 30_000;

interface Acknowledged {
  readonly sent_at: number;
  readonly at: number;
}

/**
 * Stops the leader `rounds` times, letting the cluster recover in between. Returns the failover times in
 * milliseconds.
 */
export async function stopLeaders(url: string, rounds: number): Promise<readonly number[]> {
  const group = new ClusterController(url);
  const http = httpTo(url, WRITERS);
  let stopping = false;
  let last: Acknowledged = { sent_at: 0, at: 0 };
  let firstAfter = 0;
  let recovered: ((at: number) => void) | undefined;
  let count = 0;
  const write = async (): Promise<void> => {
    while (!stopping) {
      const sentAt = performance.now();
      const data = `failover-${process.pid}-${count++}`;
      const taken = await http.post("/api/v1/tasks/noop", { data }).then(
        () => true,
        () => false,
      );
      if (taken) {
        last = { sent_at: sentAt, at: performance.now() };
        if (sentAt >= firstAfter) recovered?.(last.at);
      } else await pause(5);
    }
  };
  const writing = Array.from({ length: WRITERS }, write);
  const times: number[] = [];
  try {
    for (let round = 0; round < rounds; round++) {
      await group.ready();
      const leader = await group.leader();
      await pause(300 * Math.random());
      const next = new Promise<number>((resolve) => {
        recovered = resolve;
        firstAfter = Number.POSITIVE_INFINITY;
      });
      await group.fault(leader, { action: "stop" });
      const stoppedAt = performance.now();
      firstAfter = stoppedAt;
      const at = await Promise.race([next, pause(RECOVERY_MS, Number.POSITIVE_INFINITY, { ref: false })]);
      times.push(at - stoppedAt);
      recovered = undefined;
      await group.fault(leader, { action: "start" });
    }
    await group.ready();
  } finally {
    stopping = true;
    await Promise.all(writing);
    await http.close();
  }
  return times;
}

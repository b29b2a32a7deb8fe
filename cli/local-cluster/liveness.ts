/**
 * Restarts a runtime that has stopped responding. wrangler replaces a workerd that exits, but if that process
 * owned the port, all later requests hang.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { type Supervisor, type SupervisorOptions, supervise } from "../system/supervisor.ts";

const PROBE_MS = 2_000;
const PROBES_MISSED_MAX = 3;

/** Like `supervise`, but also restarts the program when several probes in a row fail. */
export function keepResponsive(
  options: SupervisorOptions,
  probe: () => Promise<boolean>,
  intervalMs = PROBE_MS,
): Supervisor {
  /** Undefined until the current process first responds, because it may take a long time to start. */
  let missed: number | undefined;
  const supervisor = supervise({
    ...options,
    attach(started) {
      missed = undefined;
      options.attach(started);
    },
  });
  const watch = async (): Promise<never> => {
    for (;;) {
      await sleep(intervalMs, undefined, { signal: supervisor.ending });
      if (await probe()) missed = 0;
      else if (missed !== undefined && ++missed === PROBES_MISSED_MAX)
        supervisor.restart("stopped responding");
    }
  };
  watch().catch((error: unknown) => {
    if (!supervisor.ending.aborted) throw error;
  });
  return supervisor;
}

/** The metric and the warning for a `FINISHED` Queue that isn't receiving its messages. */
import type { Configuration } from "../../config/configuration.ts";
import { gauge } from "../../telemetry/prometheus.ts";
import type { Engine } from "../engine.ts";

/** With the leader's backoff, this many failures in a row take 15 seconds. */
const FAILURES_MIN = 5;

/** Returns why messages can't be sent, or undefined if they can, or if the Worker has no such Queue. */
export function finishedQueueWarning(
  { stateMachine }: Engine,
  { finished_queue }: Configuration,
): string | undefined {
  if (finished_queue === undefined) return undefined;
  const { waiting, record } = stateMachine.announcements;
  if (waiting === 0 || record?.failures === undefined || record.failures.count < FAILURES_MIN)
    return undefined;
  return `sending to the FINISHED Queue keeps failing (${record.failures.error}), so your application isn't told about finished tasks: see docs/workers.md#if-messages-stop`;
}

export function finishedQueueMetrics(engine: Engine | undefined, configuration: Configuration): string {
  const isStalled = engine !== undefined && finishedQueueWarning(engine, configuration) !== undefined;
  return gauge(
    "troika_finished_queue_stalled_tasks",
    "Finished tasks whose messages are waiting, because the FINISHED Queue keeps failing or the upgrade isn't finalized.",
    isStalled ? engine.stateMachine.announcements.waiting : 0,
  );
}

/** Wakes an idle cluster and reports how long that took. */
import { duration } from "../model/format.ts";
import { act } from "./actions.ts";
import { clientOf } from "./session.ts";

/** Wakes the cluster with a linearizable read. A stale read wouldn't, because it doesn't need the leader. */
export async function wake(): Promise<void> {
  const started = performance.now();
  await act(
    "Wake the cluster",
    () => clientOf().tasks.list({ limit: 1, consistency: "linearizable" }),
    () => `The cluster woke up in ${duration(performance.now() - started)}`,
  );
}

/** Helpers for checking that a cluster was bootstrapped only once, based on its events and its log output. */
import { type Cluster, event, postUntilAcknowledged } from "./harness.ts";

export async function write(cluster: Cluster, kind: string): Promise<number> {
  return Number((await postUntilAcknowledged(cluster, "/events", event(kind, {}), kind)).seq);
}

export async function eventKinds(cluster: Cluster): Promise<readonly string[]> {
  const { body } = await cluster.json<{ events: { Critical: object }[] }>("/events");
  return body.events.map(({ Critical }) => Object.keys(Critical)[0] ?? "");
}

export function foundings(cluster: Cluster): readonly string[] {
  return cluster.logs.flatMap((line) => / bootstrap: founded founding_id=(\S+)/.exec(line)?.[1] ?? []);
}

/**
 * Chooses the retention settings that the router includes in a command.
 *
 * An operator may have edited variables.json without restarting the host yet. If the edited file would keep
 * data longer than the running process does, we apply the longer retention right away.
 */
import type { Configuration } from "../../config/configuration.ts";
import { NOTHING_PENDING } from "../../config/pending-settings.ts";

interface Retention extends Pick<Configuration, "input_retention" | "operation_ttl_ms" | "file_hold_ms"> {
  readonly event_retention: number | undefined;
}

export async function retentionOf(configuration: Configuration): Promise<Retention> {
  const pending = (await configuration.pending?.read()) ?? NOTHING_PENDING;
  return {
    input_retention: pending.keeps_inputs ? "until-deleted" : configuration.input_retention,
    event_retention: pending.keeps_events ? undefined : configuration.event_retention,
    operation_ttl_ms: Math.max(configuration.operation_ttl_ms, pending.operation_ttl_ms ?? 0),
    file_hold_ms: Math.max(configuration.file_hold_ms, pending.file_hold_ms ?? 0),
  };
}

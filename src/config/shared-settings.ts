/** The settings that must be equal on all hosts. With another value, the result would depend on which host leads or takes a request. */
import type { Configuration } from "./configuration.ts";
import type { VariableName } from "./variables.ts";

/** Every token may read these, so none may be secret. */
const SHARED = [
  "RETENTION_MS",
  "INPUT_RETENTION",
  "OPERATION_TTL_MS",
  "EVENT_RETENTION",
  "FILE_HOLD_MS",
  "LOG_TAIL_MS",
  "TENANTS",
  "LEASE_MS",
  "MAX_ATTEMPTS",
  "MACHINE_FAULT_WAIT_MS",
  "SCALING_TARGET_MS",
  "MAX_BACKLOG",
  "MAX_BACKLOG_BYTES",
  "MAX_FILES",
  "FILE_STORAGE_MB",
  "MEMORY_MB",
  "STORAGE_MB",
  "PROFILE",
  "HEARTBEAT_MS",
  "LEADER_STICKINESS_MS",
  "ELECTION_MS",
  "BENCH",
] as const satisfies readonly VariableName[];

function textOf(value: Configuration[Lowercase<(typeof SHARED)[number]>]): string {
  if (typeof value === "boolean") return value ? "on" : "off";
  return typeof value === "object" ? value.join("-") : String(value ?? "unset");
}

/** The values in effect, by the name of the variable. */
export function sharedSettings(configuration: Configuration): Readonly<Record<string, string>> {
  return Object.fromEntries(
    SHARED.map((name) => [name, textOf(configuration[name.toLowerCase() as Lowercase<typeof name>])]),
  );
}

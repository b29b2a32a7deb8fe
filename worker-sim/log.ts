/**
 * Logs a pool event as one line, in the same format as the cluster's logs. Inputs, proofs, tokens and full
 * lease IDs are never logged.
 */
import { pairsOf } from "../src/telemetry/log.ts";
import { printable } from "../src/telemetry/printable.ts";

export type PoolLog = (
  message: string,
  fields?: Readonly<Record<string, string | number | undefined>>,
  level?: "info" | "warn" | "error",
) => void;

/** The secret part at the end of a lease id. */
const LEASE_SECRET = /([0-9a-f-]{36}\.\d+)\.[0-9a-f]{16}/g;

export function createPoolLog(workerId: string, write: (line: string) => void = console.log): PoolLog {
  return (message, fields = {}, level = "info") => {
    const head = [`time=${new Date().toISOString()}`, `level=${level}`, `worker=${workerId}`, message];
    write(printable([...head, ...pairsOf(fields)].join(" ")).replaceAll(LEASE_SECRET, "$1"));
  };
}

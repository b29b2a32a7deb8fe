/**
 * Writes one line for each event, with `key=value` pairs, or an object. Must not be called with inputs, blindings, proofs or tokens.
 */
import { printable } from "./printable.ts";

export interface LogEvent {
  /** Default: `info`. */
  readonly level?: "info" | "warn" | "error";
  /** `router`, `coordinator-1`, … */
  readonly replica: string;
  readonly request_id?: string | undefined;
  /** The message, like `raft: election won`. */
  readonly message?: string;
  readonly [field: string]: string | number | boolean | undefined;
}

/** Returns `name=value` for each field that is defined. */
export function pairsOf(fields: Readonly<Record<string, LogEvent[string]>>): readonly string[] {
  return Object.entries(fields).flatMap(([name, value]) => {
    if (value === undefined) return [];
    const text = String(value);
    return `${name}=${/^[^\s"=]+$/.test(text) ? text : JSON.stringify(text)}`;
  });
}

/** The line for an event: time, level, replica and request id first, without undefined fields. */
export function logLine(event: LogEvent, now: number): string {
  const { level = "info", replica, request_id, message, ...fields } = event;
  const head = pairsOf({ time: new Date(now).toISOString(), level, replica, request_id });
  return printable(head.concat(message ?? [], pairsOf(fields)).join(" "));
}

export type LogFormat = "text" | "json";
let format: LogFormat = "text";

/**
 * Sets the format for the whole isolate. Workers Logs indexes only the fields of objects, and takes the level from the
 * method of `console`.
 */
export function setLogFormat(chosen: LogFormat): void {
  format = chosen;
}

export function log(event: LogEvent): void {
  const { level = "info" } = event;
  if (format === "json") console[level]({ ...event, level });
  else console.log(logLine(event, Date.now()));
}

/** An error as text, with its stack. */
export function describeError(error: unknown): string {
  return error instanceof Error ? (error.stack ?? error.message) : String(error);
}

/**
 * Logs each event as one line of `key=value` pairs, or as an object. Never log inputs, blindings, proofs or
 * tokens.
 */
import { printable } from "./printable.ts";

export interface LogEvent {
  /** Default: `info`. */
  readonly level?: "info" | "warn" | "error";
  /** The source of the event, such as `router` or `coordinator-1`. */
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

/**
 * Formats an event as a line that starts with the time, level, replica and request ID. Undefined fields are
 * omitted.
 */
export function logLine(event: LogEvent, now: number): string {
  const { level = "info", replica, request_id, message, ...fields } = event;
  const head = pairsOf({ time: new Date(now).toISOString(), level, replica, request_id });
  return printable(head.concat(message ?? [], pairsOf(fields)).join(" "));
}

export type LogFormat = "text" | "json";
let format: LogFormat = "text";

/**
 * Sets the log format for the entire isolate. `json` is for Workers Logs, which only indexes the fields of
 * logged objects, and infers the level from the `console` method.
 */
export function setLogFormat(chosen: LogFormat): void {
  format = chosen;
}

export function log(event: LogEvent): void {
  const { level = "info" } = event;
  if (format === "json") console[level]({ ...event, level });
  else console.log(logLine(event, Date.now()));
}

/** Formats an error for the log, including its stack trace. */
export function describeError(error: unknown): string {
  return error instanceof Error ? (error.stack ?? error.message) : String(error);
}
